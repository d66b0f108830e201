import java.io.*;
import java.util.*;

/** Objects, as ObjectOutputStream writes them. See run.py. */
public class Rows {
    record Customer(Long id, String name, String email, String token, Date createdAt, String status, String note) implements Serializable {}

    public static void main(String[] args) throws IOException {
        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            var rows = new ArrayList<Customer>();
            for (String row : line.split("\\|")) {
                String[] f = row.split(",");
                rows.add(new Customer(Long.valueOf(f[0]), f[1], f[2], f[3], new Date(1000 * Long.parseLong(f[4])), f[5], f[6]));
            }

            var bytes = new ByteArrayOutputStream();
            try (var out = new ObjectOutputStream(bytes)) {
                out.writeObject(rows);
            }
            System.out.println(HexFormat.of().formatHex(bytes.toByteArray()));
        }
    }
}

package ds

import (
	"bytes"
	"testing"
)

func borderlineLP(lengths ...int) []byte {
	var b SliceBuf
	LPInit(&b)
	for _, n := range lengths {
		LPAppend(&b, bytes.Repeat([]byte{'x'}, n))
		LPAppendInt(&b, 4)
	}
	return b.B
}

// The bytes are those that Redis 8.6.2 and Valkey 9.1.0 write after a value of 16,378 bytes.
func TestBothFormsOfBacklens(t *testing.T) {
	for n, after := range map[int][2]string{16378: {"\x00\xff\xff", "\x7f\xff"}, 2097146: {"\x00\xff\xff\xff", "\x7f\xff\xff"}} {
		long := borderlineLP(n, n+1, n)
		short, found := LPWithBacklens(long, ShortBacklens)
		if !found || len(short) != len(long)-2 || !bytes.HasSuffix(long, []byte("x"+after[0]+"\x04\x01\xff")) || !bytes.HasSuffix(short, []byte("x"+after[1]+"\x04\x01\xff")) {
			t.Fatalf("%d bytes: the forms end with %x and %x", n, long[len(long)-9:], short[len(short)-9:])
		}
		for _, from := range [][]byte{long, short} {
			if back, found := LPWithBacklens(from, LongBacklens); !found || !bytes.Equal(back, long) {
				t.Errorf("%d bytes: a listpack of %d bytes did not become the long form", n, len(from))
			}
		}
		if same, found := LPWithBacklens(borderlineLP(n-1, n+1), ShortBacklens); found || ValidateLP(same) != nil {
			t.Errorf("the neighbours of %d bytes count as borderline", n)
		}
	}
}

// The input is the end of a listpack, after the text of a borderline element.
func FuzzBacklens(f *testing.F) {
	for _, tail := range []string{"\x00\xff\xff\xff", "\x7f\xff\xff", "\x7f\xff", "\x7f\xff\x04\x01\xff", "\x00\xff\xff\xf0\xff\xff\xff\xff\xff", ""} {
		f.Add([]byte(tail))
	}
	head := borderlineLP(16378)[:LPHeader+leastBorderline]
	f.Fuzz(func(t *testing.T, tail []byte) {
		in := append(bytes.Clone(head), tail...)
		in[4], in[5] = 0xff, 0xff // the count is unknown
		LPFixHeader(in, 0)
		long, _ := LPWithBacklens(in, LongBacklens)
		if ValidateLP(in) == nil && !bytes.Equal(long, in) {
			t.Fatal("a valid listpack was changed")
		}
		if ValidateLP(long) != nil {
			return
		}
		short, _ := LPWithBacklens(long, ShortBacklens)
		if back, _ := LPWithBacklens(short, LongBacklens); !bytes.Equal(back, long) {
			t.Fatal("the short form does not lead back")
		}
	})
}

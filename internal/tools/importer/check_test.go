package importer

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
)

// A value of an unknown type is compared by its DUMP payload, without the footer.
func TestUnknownTypeIsComparedByPayload(t *testing.T) {
	value := state{kind: "graphdata"}
	if n := value.parts(); n != 1 {
		t.Fatalf("the value has %d parts, want 1", n)
	}
	digest := func(wire string) (sum, error) {
		reply, err := resp.NewReader(strings.NewReader(wire + "\r\n")).Next()
		if err != nil {
			t.Fatal(err)
		}
		sums, err := digests(func(cmds [][]string, each func(int, resp.Reply)) error {
			if len(cmds) != 1 || strings.Join(cmds[0], " ") != "DUMP k" {
				t.Fatalf("sent %q, want DUMP k", cmds)
			}
			each(0, reply)
			return nil
		}, []part{{name: "k", state: value}})
		if err != nil {
			return sum{}, err
		}
		return sums[0], nil
	}
	origin, err := digest("$13\r\nabc11checksum")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := digest("$13\r\nabc12CHECKSUM"); err != nil || got != origin {
		t.Errorf("the same value with another footer differs: %v", err)
	}
	if got, err := digest("$13\r\nabd11checksum"); err != nil || got == origin {
		t.Errorf("another value does not differ: %v", err)
	}
	if _, err := digest("-NOPERM no DUMP"); err == nil {
		t.Error("a refused DUMP counts as a comparison")
	}
}

func TestRefusalOnBothSidesIsNoMatch(t *testing.T) {
	refuse := func(_ [][]string, each func(int, resp.Reply)) error {
		each(0, resp.Reply{Kind: '-', Str: []byte("NOPERM no")})
		return nil
	}
	_, err := digests(refuse, []part{{name: "k", state: state{kind: seriesType}}})
	wantText(t, err, "cannot compare")
}

// Before Redis 7, only the time that is left can be compared.
func TestRemainingTTLsMayDifferALittle(t *testing.T) {
	for ttls, want := range map[[2]int64]bool{{900, 800}: true, {900, -1}: false, {-1, 900}: false, {900, 9000}: false, {9000, 900}: false} {
		if near(ttls[0], ttls[1], false) != want {
			t.Errorf("%v: want %v", ttls, want)
		}
	}
}

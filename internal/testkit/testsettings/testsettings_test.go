package testsettings

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command/tunables"
)

func TestEveryDirectiveIsDecided(t *testing.T) {
	decided := map[string]int{}
	for _, d := range All() {
		decided[d.Name]++
	}
	for _, names := range others {
		for name := range strings.FieldsSeq(names) {
			decided[name]++
		}
	}

	for _, d := range config.New().Directives() {
		if d.Has(config.NoEffect) {
			continue
		}
		if n := decided[d.Name]; n != 1 {
			t.Errorf("%s is listed %d times, want once. If clients must read the same data under all its values, add it to All in list.go, "+
				"so that the random tests draw it. Otherwise add it to others_test.go.", d.Name, n)
		}
		delete(decided, d.Name)
	}
	for name := range decided {
		t.Errorf("%s is listed, but is not the first name of a directive with an effect", name)
	}
}

func TestValuesAndTraitsAreRight(t *testing.T) {
	text, err := os.ReadFile("../../server/testdata/directives-redis-8.8.list")
	if err != nil {
		t.Fatal(err)
	}
	inRedis := strings.Fields(string(text))

	for _, d := range All() {
		c := config.New()
		own := c.Directive(d.Name)
		if own == nil {
			t.Fatalf("%s is not a directive", d.Name)
		}
		if got, want := d.Traits&StartupOnly != 0, own.Has(config.Immutable); got != want {
			t.Errorf("%s: StartupOnly is %v, want %v", d.Name, got, want)
		}
		if got, want := d.Traits&Recorded != 0, slices.Contains(tunables.AffectingData(), d.Name); got != want {
			t.Errorf("%s: Recorded is %v, but tunables.AffectingData says %v", d.Name, got, want)
		}
		if d.Traits&NotInRedis == 0 && !slices.Contains(inRedis, d.Name) {
			t.Errorf("%s needs the trait NotInRedis", d.Name)
		}

		hasDefault := false
		for _, value := range d.Values {
			if err := c.Assign(d.Name, value); err != nil {
				t.Errorf("%s %s: %v", d.Name, value, err)
			}
			hasDefault = hasDefault || own.Value() == own.Default()
		}
		if !hasDefault {
			t.Errorf("%s: the default %s is never drawn", d.Name, own.Default())
		}
	}
}

func TestConfigSetAcceptsEveryChange(t *testing.T) {
	r, c := rand.New(rand.NewPCG(1, 1)), config.New()
	for range 500 {
		change := DrawChange(r, 0)
		if err := c.Set(change.Pairs(), true); err != nil {
			t.Fatalf("CONFIG SET %v: %v", change, err)
		}
	}
}

func TestSizesLeaveNoGaps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	lengths, counts := map[int]bool{}, map[int]bool{}
	for range 20000 {
		lengths[Length(r, 4096)], counts[Count(r, 513)] = true, true
	}

	for n := range 301 {
		if !lengths[n] {
			t.Errorf("the length %d is never drawn", n)
		}
	}
	if !lengths[4096] || lengths[4097] || !counts[513] || counts[514] || counts[0] {
		t.Error("lengths or counts do not end at their limits")
	}
}

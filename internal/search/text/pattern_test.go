package text

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func withinEdits(a, b []rune, edits int) bool {
	switch {
	case len(a) == 0 || len(b) == 0:
		return len(a)+len(b) <= edits
	case a[0] == b[0]:
		return withinEdits(a[1:], b[1:], edits)
	}
	return edits > 0 && (withinEdits(a[1:], b, edits-1) || withinEdits(a, b[1:], edits-1) || withinEdits(a[1:], b[1:], edits-1))
}

// Match agrees with the definition of the edit distance, and Skip passes over no match.
func TestFuzzy(t *testing.T) {
	rnd, letters, words := rand.New(rand.NewPCG(1, 2)), []rune("abcdé"), make([]string, 2000)
	for i := range words {
		for range 1 + rnd.IntN(8) {
			words[i] += string(letters[rnd.IntN(len(letters))])
		}
	}
	slices.Sort(words)
	for range 100 {
		target, edits, skipTo := words[rnd.IntN(len(words))], 1+rnd.IntN(3), ""
		f := NewFuzzy(target, edits)
		for _, word := range words {
			var head [6]byte
			copy(head[:], word)
			skipTo = max(skipTo, string(f.Skip(head[:])))
			if want := withinEdits([]rune(target), []rune(word), edits); f.Match([]byte(word)) != want || want && word < skipTo {
				t.Fatalf("%q and %q, %d edits: want %v; skipping to %q", target, word, edits, want, skipTo)
			}
		}
	}
}

package text

import (
	"hash/maphash"
	"sync/atomic"
	"unicode/utf8"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
)

var stemmers = map[string]func(*snowballstem.Env) bool{
	"arabic":     arabic.Stem,
	"danish":     danish.Stem,
	"dutch":      dutch.Stem,
	"english":    english.Stem,
	"finnish":    finnish.Stem,
	"french":     french.Stem,
	"german":     german.Stem,
	"hungarian":  hungarian.Stem,
	"irish":      irish.Stem,
	"italian":    italian.Stem,
	"norwegian":  norwegian.Stem,
	"portuguese": portuguese.Stem,
	"romanian":   romanian.Stem,
	"russian":    russian.Stem,
	"spanish":    spanish.Stem,
	"swedish":    swedish.Stem,
	"tamil":      tamil.Stem,
	"turkish":    turkish.Stem,
}

// Supported reports whether there is a stemmer for a language, which is named in lower case.
func Supported(language string) bool { return stemmers[language] != nil }

const (
	// MinStemBytes is the length below which the words of documents are not stemmed, as in RediSearch.
	MinStemBytes = 4
	maxStemBytes = 96 // the stemmers can take quadratic time
)

// Stem returns the stem of a word in lower case, which may be the word itself.
func Stem(language, word string) string {
	stem := stemmers[language]
	if stem == nil || len(word) > maxStemBytes || !utf8.ValidString(word) {
		return word
	}
	env := snowballstem.NewEnv(word)
	if stem(env); env.Current() == "" {
		return word
	}
	return env.Current()
}

// recentStems saves stemming frequent words again, which costs more than all the rest of indexing them.
// It is shared so that its size, about a megabyte, does not depend on the number of indexes.
var (
	recentStems [1 << 13]atomic.Pointer[stemmed]
	stemSeed    = maphash.MakeSeed()
)

type stemmed struct{ language, word, stem string }

// IndexedStem returns the stem under which a word of a document is also indexed, or "" if there is none.
func IndexedStem(language string, word []byte) string {
	if len(word) < MinStemBytes || len(word) > maxStemBytes {
		return ""
	}
	place := &recentStems[maphash.Bytes(stemSeed, word)%uint64(len(recentStems))]
	if s := place.Load(); s != nil && s.word == string(word) && s.language == language {
		return s.stem
	}
	s := &stemmed{language: language, word: string(word)}
	if stem := Stem(language, s.word); stem != s.word {
		s.stem = stem
	}
	place.Store(s)
	return s.stem
}

package rdb

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/store"
)

// RediSearch 2.10 writes its records also when they are empty. Those neither stop a load nor hide the index.
func TestSearchIndexIsNamed(t *testing.T) {
	record := func(name string, items []byte) []byte {
		return AppendModuleEnd(append(AppendItemUint(AppendModuleID([]byte{opModuleAux}, name, 1), 1), items...))
	}
	file := func(indexes []byte) *Reader {
		return NewReader(bytes.NewReader(bytes.Join([][]byte{AppendHeader(nil, 10), record(redisDictionaries, nil), record(redisIndexes, indexes),
			record(redisDictionaries, AppendItemUint(nil, 0)), {opEOF, 0, 0, 0, 0, 0, 0, 0, 0}}, nil)))
	}
	none, two := AppendItemUint(nil, 0), AppendItemUint(AppendItemString(AppendItemUint(nil, 2), []byte("books\x00"), false), 7)
	refuse, skip := &LoadOptions{Limits: store.DefaultLimits()}, &LoadOptions{Limits: store.DefaultLimits(), SkipModules: true}
	const want = `the RediSearch index "books" and 1 more`

	_, surveyed := Survey(file(none), newStore(t), refuse)
	if s, err := Load(file(none), newStore(t), refuse); err != nil || s.LeftOut() != "" || surveyed != nil {
		t.Errorf("without indexes: left out %q, error %v", s.LeftOut(), err)
	}
	_, err := Load(file(two), newStore(t), refuse)
	_, surveyed = Survey(file(two), newStore(t), refuse)
	for _, err := range []error{err, surveyed} {
		if !errors.Is(err, ErrModuleData) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %s", err, want)
		}
	}
	if s, err := Load(file(two), newStore(t), skip); err != nil || !strings.Contains(s.LeftOut(), want) {
		t.Errorf("skipping: left out %q, error %v", s.LeftOut(), err)
	}
}

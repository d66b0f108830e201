package conformance

import (
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/store"
)

// compressesAll reports whether a test's stores and servers keep every record compressed. They then panic if
// an expanded copy is changed.
func compressesAll(t *testing.T) bool {
	return strings.HasPrefix(t.Name(), "TestWithEveryRecordCompressed")
}

// The tests that measure layouts are left out.
func TestWithEveryRecordCompressed(t *testing.T) {
	t.Parallel()
	for _, test := range []func(*testing.T){
		TestSamplesCoverEveryLayout, TestMemoryReturnsToZero, TestRelocate, TestWritesDuringSnapshot,
		TestDigestsDifferAndFollowChanges, TestCopies, TestReload, TestAppendOnlyFile, TestSlotMigration, TestExpiry, TestEviction,
		TestHashKeepsItsContentInEveryLayout, TestJobsShareTheirNamesInAnyOrder, TestHashStillSharesItsNamesAfterALoad, TestOnlyMapsStopSharingTheirNames,
		TestHandlersTellMismatchesFromBadArguments, TestFilesOfRealModulesAreWrittenBack, TestWriteOnlyUserLearnsNoValues,
		TestCommandsOfRedis810, TestBlockingCommandsOfRedis810, TestCommandsOfRedis812AndValkey92, TestMovesWakeBlockedClients,
	} {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(name[strings.LastIndex(name, ".")+1:], test)
	}

	t.Run("each record that can be is compressed", func(t *testing.T) {
		k, all := newKeyspace(t), samples(t)
		k.fill(all)
		k.change(all, 1)
		k.states(all)
		types := map[string]bool{}
		k.each(func(o *store.Obj) {
			types[o.TypeInfo().Name] = types[o.TypeInfo().Name] || o.IsCompressed()
			if o.Compressible() {
				t.Errorf("%s is plain", o.Key())
			}
		})
		for _, name := range []string{"string", "list", "set", "zset", "hash", "ReJSON-RL"} {
			if !types[name] {
				t.Errorf("no %s is compressed", name)
			}
		}
	})

	t.Run("a server does so too", func(t *testing.T) {
		_, run := start(t, nil)
		run.do("HSET", "h", "f", "v")
		run.await(t, "memory", "idle_compression_values:1")
	})

	t.Run("a changed copy is found", func(t *testing.T) {
		k := newKeyspace(t)
		k.run.do("HSET", "h", "f", "v")
		k.each(func(o *store.Obj) { o.Bytes()[7]++ })
		defer func() {
			if recover() == nil {
				t.Error("the next command has not noticed the change")
			}
		}()
		k.run.do("EXISTS", "h")
	})
}

package store

import (
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
)

// The real types import this package, so its tests have their own: strings, and a type with a
// hash table and a block of bytes. They implement only what the store calls in these tests.
const (
	testTable = LayoutID(2*LayoutsPerType) + iota
	testBlob
)

var testTypes = NewTypes(
	testType{ID: String, Name: "string", Layouts: []Layout{testLayout{id: Raw}}},
	testType{ID: testTable.Type(), Name: "other", RDBTypes: []uint8{2}, Layouts: []Layout{testLayout{id: testTable}, testLayout{id: testBlob}}})

type testType TypeInfo

func (t testType) Info() TypeInfo { return TypeInfo(t) }

type testLayout struct {
	Layout
	id LayoutID
}

func (l testLayout) Info() LayoutInfo {
	return LayoutInfo{ID: l.id, OwnsMemory: l.id == testTable, StartsWithDict: l.id == testTable}
}
func (testLayout) Len(a ds.Arena, v []byte) int             { return ds.OpenTable(a, v).Len() }
func (testLayout) MemUsage(a ds.Arena, v []byte, _ int) int { return ds.OpenTable(a, v).MemUsed() }
func (testLayout) Free(a ds.Arena, v []byte)                { ds.OpenTable(a, v).Free() }

func TestNewTypesRefusesClashes(t *testing.T) {
	first := testType{ID: 2, Name: "first", RDBTypes: []uint8{40}, Layouts: []Layout{testLayout{id: testBlob}}}
	for name, second := range map[string]testType{
		"same ID":                {ID: 2, Name: "second"},
		"same name":              {ID: 3, Name: "first"},
		"ID too high":            {ID: 32, Name: "second"},
		"same RDB type":          {ID: 3, Name: "second", RDBTypes: []uint8{40}},
		"layout of another type": {ID: 3, Name: "second", Layouts: []Layout{testLayout{id: testTable}}},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("NewTypes accepted both types")
				}
			}()
			NewTypes(first, second)
		})
	}
}

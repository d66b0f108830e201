package store

// Limits are the settings that decide when a collection uses its compact layout. A value that is
// loaded gets the layout that it would have if commands had created it.
type Limits struct {
	HashEntries, HashValue int  // hash-max-listpack-entries, -value
	SetIntset              int  // set-max-intset-entries
	SetEntries, SetValue   int  // set-max-listpack-entries, -value
	ZSetEntries, ZSetValue int  // zset-max-listpack-entries, -value
	ListSize               int  // list-max-listpack-size: > 0 entries, -1..-5 a size class
	ListCompress           int  // list-compress-depth
	Valkey                 bool // the dialect, in which JSON documents keep the text of their numbers
}

// DefaultLimits returns the documented defaults.
func DefaultLimits() Limits {
	return Limits{HashEntries: 512, HashValue: 64, SetIntset: 512, SetEntries: 128, SetValue: 64,
		ZSetEntries: 128, ZSetValue: 64, ListSize: -2}
}

package command

import (
	"strconv"
	"strings"
	"sync/atomic"
)

// Source is the server that has written a replication history. Releases of Redis log the same command for different effects,
// and only a snapshot names the release. So a replica keeps the Source in its own snapshots, for its next start and for its replicas.
type Source struct {
	Version int    // of Redis, as compat.VersionNumber returns it; 0: unknown
	History string // the replication ID, which changes whenever another process begins to write; "": unknown
}

// String returns the form in files.
func (s Source) String() string { return strconv.Itoa(s.Version) + " " + s.History }

// ParseSource is the inverse of Source.String. Other text gives an unknown source.
func ParseSource(text string) Source {
	version, history, _ := strings.Cut(text, " ")
	n, err := strconv.Atoi(version)
	if err != nil {
		return Source{}
	}
	return Source{n, history}
}

// SourceState holds the Source of the last snapshot that a node has loaded. Any goroutine may use it.
type SourceState struct {
	source atomic.Pointer[Source]
	// InDoubt is set while the node applies another history than that. A command whose effect depends on the
	// source must then fail, which brings a full sync.
	InDoubt atomic.Bool
}

// Set replaces the source.
func (s *SourceState) Set(source Source) { s.source.Store(&source) }

// Get returns the source.
func (s *SourceState) Get() Source {
	if source := s.source.Load(); source != nil {
		return *source
	}
	return Source{}
}

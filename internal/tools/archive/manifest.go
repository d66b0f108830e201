package archive

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// Format is the highest version of the format that is read. Only a manifest with Backup.Lists has it.
	Format = 3
	// plainFormat is that of all others, so that older releases can read them.
	plainFormat = 2
)

const (
	// manifestName is the manifest in format 1. Since format 2 that file only names the format, which
	// keeps older releases from deleting the backup as one without a manifest.
	manifestName = "manifest.json"
	manifestDir  = "manifests" // holds NUMBER.manifest.json
	idLayout     = "20060102T150405.000000Z"
)

// Backup is the manifest of a backup. A backup exists once its manifest does.
type Backup struct {
	ID         string   `json:"id"`     // the time at which it began, and the name of its folder
	Source     string   `json:"source"` // the node that was named
	Cluster    bool     `json:"cluster"`
	Continuous bool     `json:"continuous"`
	Recipients []string `json:"recipients,omitempty"`
	// Writer identifies the process that last saved the manifest, at the time Saved.
	Writer string `json:"writer"`
	Saved  Time   `json:"saved"`
	// Seq is the number of the manifest. It is 0 before the first, and in format 1.
	Seq int64 `json:"seq"`
	// Next is when the writer will have saved another manifest. It is zero if the writer has finished.
	Next Time `json:"next,omitzero"`
	// Interval is the longest time that the writer leaves between two manifests.
	Interval      time.Duration `json:"interval_ns,omitempty"`
	SnapshotEvery time.Duration `json:"snapshot_every_ns,omitempty"`
	// Settled says that no later manifest will add a file that was begun before the manifest of this number.
	Settled int64 `json:"settled"`
	// Supersedes names the backups that ended in the future when this one began, because a clock was wrong.
	Supersedes []string `json:"supersedes,omitempty"`
	// Ahead says how much to subtract from the end of each of those to compare it with this backup's end.
	Ahead map[string]time.Duration `json:"ahead_ns,omitempty"`

	Rebuilt bool `json:"rebuilt,omitempty"`
	// MissingFiles is how many listed files the writer did not find when it last looked.
	MissingFiles int `json:"missing_files,omitempty"`

	// MissingSlots is set in a partial backup, which lacks the shards that were down.
	MissingSlots string `json:"missing_slots,omitempty"`
	// Detached is set if a shard was copied from a replica without a link to its primary, so its data may be older than To.
	Detached bool `json:"detached,omitempty"`
	// LiveKeys is the number of keys that the servers reported shortly before To, if they did.
	LiveKeys *int64 `json:"live_keys,omitempty"`

	// Every time from From to To can be restored, except inside Gaps.
	From Time  `json:"from"`
	To   Time  `json:"to"`
	Gaps []Gap `json:"gaps,omitempty"`

	Snapshots []Snapshot `json:"snapshots"`
	Topology  []Note     `json:"topology,omitempty"` // replies to CLUSTER NODES, each followed by the cluster's definitions
	Users     []Note     `json:"users,omitempty"`    // replies to ACL LIST
	Streams   []Stream   `json:"streams"`
	Shards    int        `json:"shards"` // the highest number that a shard has been given

	// The log is kept from the position LogStart to LogEnd. Its writer still needs it from LogNeeded on.
	LogStart  int64 `json:"log_start"`
	LogNeeded int64 `json:"log_needed"`
	LogEnd    int64 `json:"log_end"`
	Runs      []Run `json:"runs,omitempty"`
	// Unmerged is how many files at the end of the log the writer may still replace by one.
	Unmerged int `json:"unmerged,omitempty"`

	// When History is stored, its older layouts are in the file Index. In format 1, so are its older logs.
	History
	Index   *File `json:"index,omitempty"`
	indexed int   // layouts
	// Checkpoint is a copy of an earlier manifest of the same shape. Rebuild starts from it.
	Checkpoint   *File  `json:"checkpoint,omitempty"`
	checkpointed string // its shape, if this process wrote it
	// Lists, if set, is the file that has the lists of the stored manifest. See lists.go.
	Lists     *File `json:"lists,omitempty"`
	published bool  // this process has saved a manifest with Checkpoint
	shape     *shapeMemo

	// Damage has the manifests and indexes that Load had to do without.
	Damage []error `json:"-"`
}

// Run is the part of the log that one process wrote. It ends where the next begins.
type Run struct {
	Writer string `json:"writer"`
	Start  int64  `json:"start"`
}

// History has the lists that grow with time, oldest entry first.
type History struct {
	Logs    []LogFile `json:"logs,omitempty"`
	Layouts []Layout  `json:"layouts,omitempty"`
}

// Gap is a period that cannot be restored. The times From and To themselves can.
type Gap struct {
	From     Time   `json:"from"`
	To       Time   `json:"to"`
	Reason   string `json:"reason"`
	LiveKeys *int64 `json:"live_keys,omitempty"` // shortly before From
}

// Snapshot is an RDB file of one shard. A shard is one replication history: it keeps its number
// through failovers, and gets a new one when its stream cannot be continued. Once it is listed, only Until and Missing change.
type Snapshot struct {
	File
	Shard int    `json:"shard"`
	Node  string `json:"node"`
	Time  Time   `json:"time"`
	// Until is the last time that can be restored from the snapshot: a failover then lost writes which
	// the snapshot has, or the log cannot be replayed any further.
	Until    Time          `json:"until,omitzero"`
	Offset   int64         `json:"offset"`    // in the replication stream
	DB       int           `json:"db"`        // selected in the stream at Offset
	LogStart int64         `json:"log_start"` // the changes after Offset are in the log from here on
	Keys     map[int]int64 `json:"keys"`      // by database
	Dialect  string        `json:"dialect,omitempty"`
	// Settings has the primary's directives that affect a replay and differ from the defaults. nil: unknown.
	Settings map[string]string `json:"settings,omitzero"`
	// Revision is the command.Revision of the changes that follow. It is 0 for the first.
	Revision uint8 `json:"revision,omitempty"`
	// Missing is set if the file was not found. The snapshot before it is then kept in its place.
	Missing bool   `json:"missing,omitempty"`
	Memory  Memory `json:"memory,omitzero"`
}

// Memory is what a node reported when its snapshot began, in bytes.
type Memory struct {
	Used    int64 `json:"used"`
	Indexes int64 `json:"indexes,omitempty"` // of Skein's search indexes
	// Data is what Skein's keys and values took, with any dictionaries. Saved is how much more they would have
	// taken without string-compression. Used includes both, and what compress-idle-after saved.
	Data  int64 `json:"data,omitempty"`
	Saved int64 `json:"saved,omitempty"`
}

// The dialects. The same command can have different effects in them.
const (
	Redis  = "redis"
	Valkey = "valkey"
)

// DialectOf returns the dialect of a server from its INFO. Skein has valkey_version in both
// dialects, and replicas_waiting_psync only in Valkey's.
func DialectOf(info map[string]string) string {
	if info["valkey_version"] != "" && (info["skein_version"] == "" || info["replicas_waiting_psync"] != "") {
		return Valkey
	}
	return Redis
}

// Note is a small text file about the source at some time.
type Note struct {
	File
	Time Time `json:"time"`
}

// Stream says where the log ends in the replication stream of a shard.
type Stream struct {
	Shard  int    `json:"shard"`
	Node   string `json:"node"`
	ReplID string `json:"replid"`
	Offset int64  `json:"offset"`
}

// LogFile is a piece of the log. Positions in the log count the bytes of content.
type LogFile struct {
	File
	Start int64 `json:"start"`
	First Time  `json:"first,omitzero"` // no record is earlier

	// If Level is not 0, the file is an index: a list of files of the level below. Together they hold
	// Covers bytes of the log, in Stored bytes.
	Level  int   `json:"level,omitempty"`
	Covers int64 `json:"covers,omitempty"`
	Stored int64 `json:"stored,omitempty"`
}

// End returns the position after the piece.
func (l LogFile) End() int64 { return l.Start + cmp.Or(l.Covers, l.RawSize) }

// Layout says which shards have which slots, at all times after From up to and including the From
// of the next layout. Layouts before the first restorable time lack the slots that had no snapshot yet.
type Layout struct {
	From  Time   `json:"from"`
	Parts []Part `json:"parts"`
}

// Part is some slots of one shard.
type Part struct {
	Shard int    `json:"shard"`
	Slots string `json:"slots"`
	// At is set for slots that were being moved. They are restored as they were at this earlier time.
	At Time `json:"at,omitzero"`
	// Overrides is set for open slots, which another part has too. If both have a key, this one counts.
	Overrides bool `json:"overrides,omitempty"`
}

// NewBackup returns a backup that has no files and is not saved yet.
func (a *Archive) NewBackup(now Time) *Backup {
	return &Backup{ID: now.UTC().Format(idLayout), Recipients: a.publicKeys}
}

// SameRecipients reports whether b is encrypted as new files of the archive would be.
func (a *Archive) SameRecipients(b *Backup) bool { return slices.Equal(a.publicKeys, b.Recipients) }

// Files returns the files that the manifest lists itself, without those in the indexes of the log.
func (b *Backup) Files() (files []File) {
	for _, s := range b.Snapshots {
		files = append(files, s.File)
	}
	for _, l := range b.Logs {
		files = append(files, l.File)
	}
	for _, n := range slices.Concat(b.Topology, b.Users) {
		files = append(files, n.File)
	}
	for _, f := range []*File{b.Index, b.Checkpoint, b.Lists} {
		if f != nil {
			files = append(files, *f)
		}
	}
	return files
}

// Size returns the bytes of all files. For an index that is pruned in part, it is an estimate.
func (b *Backup) Size() (bytes int64) {
	for _, f := range b.Files() {
		bytes += f.Size
	}
	for _, l := range b.Logs {
		if l.Covers > 0 {
			bytes += int64(float64(l.Stored) * float64(l.End()-max(l.Start, b.LogStart)) / float64(l.Covers))
		}
	}
	return bytes
}

// Caveats returns what a user of the backup has to know.
func (b *Backup) Caveats() (texts []string) {
	if b.MissingSlots != "" {
		texts = append(texts, "the backup is partial: it lacks slots "+b.MissingSlots+", whose primaries did not answer")
	}
	if b.Detached {
		texts = append(texts, "the backup has data from a replica without a link to its primary, and that data may be older than the backup")
	}
	for _, err := range b.Damage {
		texts = append(texts, fmt.Sprintf("%v. The other files show which times are restorable; run skein backup repair", err))
	}
	return texts
}

// envelope is the content of a manifest file. The checksum is that of the bytes of Backup.
type envelope struct {
	Format int             `json:"format"`
	SHA256 string          `json:"sha256"`
	Backup json.RawMessage `json:"backup"`
}

var errTooNew = errors.New("use a newer skein")

func parseManifest(text []byte) (*Backup, error) {
	var e envelope
	b := &Backup{}
	switch err := json.Unmarshal(text, &e); {
	case e.Format > Format:
		return nil, fmt.Errorf("has format %d, and this release reads formats up to %d; %w", e.Format, Format, errTooNew)
	case err != nil:
		return nil, fmt.Errorf("is %w: %v", ErrDamaged, err)
	case e.Format > 1 && e.Backup == nil && e.SHA256 == "":
		return nil, fmt.Errorf("has %w", ErrNoManifest)
	case e.Format < 1 || fmt.Sprintf("%x", sha256.Sum256(e.Backup)) != e.SHA256 || !bytes.HasSuffix(text, []byte("}\n")):
		return nil, fmt.Errorf("is %w: its checksum is wrong", ErrDamaged)
	}
	if err := json.Unmarshal(e.Backup, b); err != nil {
		return nil, fmt.Errorf("is %w: %v", ErrDamaged, err)
	}
	return b, b.checkNames()
}

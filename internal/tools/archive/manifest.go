package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// Format is the version of the format that is written, and the highest that is read.
const Format = 1

const (
	manifestName = "manifest.json"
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

	// Every time from From to To can be restored, except inside Gaps.
	From Time  `json:"from"`
	To   Time  `json:"to"`
	Gaps []Gap `json:"gaps,omitempty"`

	Snapshots []Snapshot `json:"snapshots"`
	Topology  []Note     `json:"topology,omitempty"` // replies to CLUSTER NODES
	Users     []Note     `json:"users,omitempty"`    // replies to ACL LIST
	Streams   []Stream   `json:"streams"`
	Shards    int        `json:"shards"` // the highest number that a shard has been given
	LogEnd    int64      `json:"log_end"`

	// History is complete in memory. When it is stored, its older entries are in the file Index.
	History
	Index   *File `json:"index,omitempty"`
	indexed struct{ logs, layouts int }
}

// History has the lists that grow with time, oldest entry first.
type History struct {
	Logs    []LogFile `json:"logs,omitempty"`
	Layouts []Layout  `json:"layouts,omitempty"`
}

// Gap is a period that cannot be restored. The times From and To themselves can.
type Gap struct {
	From   Time   `json:"from"`
	To     Time   `json:"to"`
	Reason string `json:"reason"`
}

// Snapshot is an RDB file of one shard. A shard is one replication history: it keeps its number
// through failovers, and gets a new one when its stream cannot be continued.
type Snapshot struct {
	File
	Shard int    `json:"shard"`
	Node  string `json:"node"`
	Time  Time   `json:"time"`
	// Until is the time of a failover that lost writes which the snapshot has.
	Until    Time          `json:"until,omitzero"`
	Offset   int64         `json:"offset"`    // in the replication stream
	DB       int           `json:"db"`        // selected in the stream at Offset
	LogStart int64         `json:"log_start"` // the changes after Offset are in the log from here on
	Keys     map[int]int64 `json:"keys"`      // by database
	Dialect  string        `json:"dialect,omitempty"`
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
}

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
func (a *Archive) NewBackup(now time.Time) *Backup {
	return &Backup{ID: now.UTC().Format(idLayout), Recipients: a.publicKeys}
}

// SameRecipients reports whether b is encrypted as new files of the archive would be.
func (a *Archive) SameRecipients(b *Backup) bool { return slices.Equal(a.publicKeys, b.Recipients) }

// Files returns all files that the manifest lists.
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
	if b.Index != nil {
		files = append(files, *b.Index)
	}
	return files
}

// envelope is the content of manifest.json. The checksum is that of the bytes of Backup.
type envelope struct {
	Format int             `json:"format"`
	SHA256 string          `json:"sha256"`
	Backup json.RawMessage `json:"backup"`
}

// recentEntries is how many entries of the history a manifest holds before they move to the index.
// It keeps the manifest small, which is rewritten twice a second.
const recentEntries = 300

// Save writes the manifest. The last unsettled log files may still be replaced by a later Save.
func (a *Archive) Save(ctx context.Context, b *Backup, unsettled int) error {
	if logs := len(b.Logs) - unsettled; logs-b.indexed.logs+len(b.Layouts)-b.indexed.layouts > recentEntries {
		index, err := a.write(ctx, b.ID, "index", ".json", nil, func(w io.Writer) error {
			return json.NewEncoder(w).Encode(History{b.Logs[:logs], b.Layouts})
		})
		if err != nil {
			return err
		}
		b.Index, b.indexed.logs, b.indexed.layouts = &index, logs, len(b.Layouts)
	}
	stored := *b
	stored.History = History{b.Logs[b.indexed.logs:], b.Layouts[b.indexed.layouts:]}
	body, err := json.Marshal(&stored)
	if err != nil {
		return err
	}
	up, err := a.storage.create(ctx, b.ID+"/"+manifestName)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(up, "{\"format\":%d,\"sha256\":\"%x\",\"backup\":%s}\n", Format, sha256.Sum256(body), body); err != nil {
		up.Abort()
		return err
	}
	return up.Commit()
}

// ErrNoManifest says that a backup's folder has no manifest.
var ErrNoManifest = errors.New("no manifest")

// Peek reads a manifest without the older part of its history.
func (a *Archive) Peek(ctx context.Context, id string) (*Backup, error) {
	body, err := a.storage.open(ctx, id+"/"+manifestName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s/%s has %w", a, id, ErrNoManifest)
	} else if err != nil {
		return nil, err
	}
	defer body.Close()
	text, err := io.ReadAll(io.LimitReader(body, 256<<20))
	if err != nil {
		return nil, err
	}
	b, err := parseManifest(text)
	if err != nil {
		return nil, fmt.Errorf("%s %w", a.Path(id, manifestName), err)
	}
	b.ID = id // the folder may have been renamed
	return b, nil
}

func parseManifest(text []byte) (*Backup, error) {
	var e envelope
	b := &Backup{}
	switch err := json.Unmarshal(text, &e); {
	case e.Format > Format:
		return nil, fmt.Errorf("has format %d, and this release reads formats up to %d; use a newer skein", e.Format, Format)
	case err != nil:
		return nil, fmt.Errorf("is %w: %v", ErrDamaged, err)
	case e.Format < 1 || fmt.Sprintf("%x", sha256.Sum256(e.Backup)) != e.SHA256 || !bytes.HasSuffix(text, []byte("}\n")):
		return nil, fmt.Errorf("is %w: its checksum is wrong", ErrDamaged)
	}
	if err := json.Unmarshal(e.Backup, b); err != nil {
		return nil, fmt.Errorf("is %w: %v", ErrDamaged, err)
	}
	return b, b.checkNames()
}

// checkNames makes sure that a manifest cannot name files outside its folder.
func (b *Backup) checkNames() error {
	for _, f := range b.Files() {
		if !isDataFile(f.Name) {
			return fmt.Errorf("is %w: it lists the file %q", ErrDamaged, f.Name)
		}
	}
	return nil
}

// isDataFile reports whether Write could have made the name.
func isDataFile(name string) bool {
	kind, _, _ := strings.Cut(name, "-")
	return slices.Contains([]string{"shard", "log", "index", "nodes", "users"}, kind) && strings.Contains(name, ".zst") && !strings.ContainsAny(name, `/\`)
}

// Load reads the manifest of a backup.
func (a *Archive) Load(ctx context.Context, id string) (*Backup, error) {
	for tried := ""; ; {
		b, err := a.Peek(ctx, id)
		if err != nil || b.Index == nil {
			return b, err
		}
		text, err := a.ReadBytes(ctx, id, *b.Index)
		if errors.Is(err, fs.ErrNotExist) && tried != b.Index.Name { // a running backup may have replaced it
			tried = b.Index.Name
			continue
		} else if err != nil {
			return nil, err
		}
		var old History
		if err := json.Unmarshal(text, &old); err != nil {
			return nil, fmt.Errorf("%s is %w: %v", a.Path(id, b.Index.Name), ErrDamaged, err)
		}
		b.indexed.logs, b.indexed.layouts = len(old.Logs), len(old.Layouts)
		b.History = History{append(old.Logs, b.Logs...), append(old.Layouts, b.Layouts...)}
		if err := b.checkNames(); err != nil {
			return nil, fmt.Errorf("%s %w", a.Path(id, b.Index.Name), err)
		}
		return b, nil
	}
}

// Contents is what an archive holds.
type Contents struct {
	Backups    []*Backup // by their last restorable time
	Incomplete []string  // the IDs of backups that are being written or were interrupted
	Unreadable []error   // for each manifest that is damaged or too new
}

// List reads the manifests of all backups, or only of the one with the given ID.
func (a *Archive) List(ctx context.Context, only string) (c Contents, err error) {
	names, err := a.storage.list(ctx, "")
	if err != nil {
		return c, err
	}
	for _, id := range names {
		if _, err := time.Parse(idLayout, id); err != nil || only != "" && id != only {
			continue
		}
		switch b, err := a.Load(ctx, id); {
		case err == nil:
			c.Backups = append(c.Backups, b)
		case errors.Is(err, ErrNoManifest):
			if files, err := a.storage.list(ctx, id); err != nil || len(files) > 0 { // some S3 servers keep empty folders
				c.Incomplete = append(c.Incomplete, id)
			}
		default:
			c.Unreadable = append(c.Unreadable, err)
		}
	}
	slices.SortFunc(c.Backups, func(x, y *Backup) int { return cmp.Compare(x.To, y.To) })
	return c, ctx.Err()
}

// Locate accepts the folder of a single backup in the place of an archive. It returns the archive
// and the backup's ID, which is "" if where does not end in one.
func Locate(where string) (archive, id string) {
	where = strings.TrimRight(where, "/")
	i := strings.LastIndexByte(where, '/')
	if _, err := time.Parse(idLayout, where[i+1:]); err != nil {
		return cmp.Or(where, "/"), ""
	}
	return cmp.Or(where[:i+1], "."), where[i+1:]
}

// Existing opens an archive, or one backup in it, that must not be empty.
func Existing(ctx context.Context, where string, o Options) (*Archive, Contents, error) {
	if where == "" {
		return nil, Contents{}, errors.New("the name of the backup is empty")
	}
	root, id := Locate(where)
	a, err := Open(root, o)
	if err != nil {
		return nil, Contents{}, err
	}
	c, err := a.List(ctx, id)
	if err == nil && len(c.Backups)+len(c.Unreadable) == 0 {
		err = fmt.Errorf("there is no complete backup in %s", where)
	}
	return a, c, err
}

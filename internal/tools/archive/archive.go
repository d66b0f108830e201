// Package archive reads and writes the files of backups, in a folder or in an S3 bucket.
// docs/reference/backup-format.md describes the format.
//
// An archive holds any number of backups. A backup has a snapshot of each shard, a log of the
// changes since, and a manifest that lists these files and says which times can be restored. The
// package knows nothing of servers: package backup writes archives and package dataset reads the
// keys in them.
//
// Read manifest.go, views.go (what a point in time consists of), save.go, load.go, log.go, logindex.go
// and file.go. Then come deletion (retention.go, trim.go, sweep.go, prune.go) and rebuild.go. Package
// s3store has the storage in a bucket. Any goroutine may use an Archive. A Backup belongs to one
// goroutine while it is changed.
//
// # Retention
//
// Keys are counted at each snapshot and at the end of each restorable span. To find a sudden fall, each count is compared with
// the others within the period, and with the last one before it. Before a whole backup is deleted, the last snapshots of
// --keep newer backups are read back, and those of the backup with the newest state from before the period. Before a part
// of a continuous backup is deleted, the snapshot that replaces it is.
//
// # Backups with different clocks
//
// Of two that run at once, the one that ends last normally counts as the latest. The order can be wrong if:
//
//   - the one with the slower clock ended first, but by less than the other's idle interval plus 2 s;
//   - the one with the slower clock was written by 0.4.0, or its clock was corrected while it ran;
//   - the manifest of the one with the faster clock was rebuilt; or
//   - the one with the faster clock was stalled when the other began, and the primaries restarted or failed over after it ended.
//
// A restore that chooses the faster clock warns unless replication offsets support that choice. One that chooses the
// slower clock warns only if they contradict it.
package archive

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"filippo.io/age"
	"github.com/spf13/pflag"

	"github.com/skeindb/skein/internal/base/textfile"
)

// Options say how to reach an archive, and how to encrypt or decrypt its files.
type Options struct {
	Remote     Remote   // nil: only folders can be opened
	Endpoint   string   // of an S3-compatible server
	Identity   string   // file with age private keys
	Recipients []string // age public keys, or files with such keys
}

// EndpointFlag adds --s3-endpoint.
func (o *Options) EndpointFlag(fs *pflag.FlagSet) {
	fs.StringVar(&o.Endpoint, "s3-endpoint", "", "`URL` of an S3-compatible server (default $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL, or Amazon S3)")
}

// ReadFlags adds the flags of commands that read the data of a backup.
func (o *Options) ReadFlags(fs *pflag.FlagSet) {
	o.EndpointFlag(fs)
	fs.StringVar(&o.Identity, "identity", "", "`file` with the age private key of an encrypted backup")
}

// Archive is a folder or an S3 prefix with backups.
type Archive struct {
	where      string
	storage    Storage
	recipients []age.Recipient
	publicKeys []string
	identities []age.Identity
}

// Retrier is a Storage that repeats failed requests.
type Retrier interface{ LimitRetries() }

// LimitRetries makes failing requests end soon, for a program that is stopping. Slow requests still take their time.
func (a *Archive) LimitRetries() {
	if r, ok := a.storage.(Retrier); ok {
		r.LimitRetries()
	}
}

// IsURL reports whether where is not a path.
func IsURL(where string) bool { return strings.Contains(where, "://") }

// Open returns the archive in a folder or at s3://bucket/prefix. It need not exist yet.
func Open(where string, o Options) (a *Archive, err error) {
	a = &Archive{where: strings.TrimRight(where, "/"), storage: Folder(where)}
	if path, ok := strings.CutPrefix(where, "s3://"); ok && o.Remote != nil {
		if a.storage, err = o.Remote(path, o.Endpoint); err != nil {
			return nil, err
		}
	} else if IsURL(where) || where == "" {
		return nil, fmt.Errorf("%q is neither a folder nor s3://bucket/prefix", where)
	}
	for _, text := range o.Recipients {
		if err := a.addRecipients(text); err != nil {
			return nil, fmt.Errorf("--encrypt-to: %w", err)
		}
	}
	if o.Identity != "" {
		if a.identities, err = readIdentities(o.Identity); err != nil {
			return nil, fmt.Errorf("--identity: %w", err)
		}
	}
	return a, nil
}

// privateKey matches what is, or looks like a part of, a private key of age or in PEM.
var privateKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i:AGE-SECRET|AGE-PLUGIN|PRIVATE KEY)|[A-Z0-9]{50}`)
})

// readIdentities reads a file with private keys. Its errors never quote a key.
func readIdentities(path string) ([]age.Identity, error) {
	content, err := os.ReadFile(path)
	switch {
	case err != nil && privateKey().MatchString(path):
		return nil, errors.New("this looks like a private key; give the name of a file that holds the key")
	case err != nil:
		return nil, err
	}

	var all []age.Identity
	for n, line := range textfile.Lines(content) {
		list, err := age.ParseIdentities(keyIn(line))
		if err != nil { // which may quote the line
			return nil, fmt.Errorf("%s is not a file of age private keys: line %d must be a comment, or a key that begins with AGE-SECRET-KEY", path, n)
		}
		all = append(all, list...)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s is not a file of age private keys: it has no key", path)
	}
	return all, nil
}

// keyIn returns a line of a key file without the comment at its end.
func keyIn(line string) io.Reader {
	key, _, _ := strings.Cut(line, "#")
	return strings.NewReader(strings.TrimSpace(key))
}

// addRecipients takes a public key, or the name of a file with some. Its errors never quote a line.
func (a *Archive) addRecipients(arg string) error {
	source, content := "the value", []byte(arg)
	if !strings.HasPrefix(strings.TrimSpace(arg), "age1") {
		if text, err := os.ReadFile(arg); err == nil {
			source, content = arg, text
		} else if !privateKey().MatchString(arg) {
			return err
		}
	}

	before := len(a.recipients)
	for n, line := range textfile.Lines(content) {
		//lint:ignore SA1019 Existing X25519 keys must keep working, beside post-quantum ones.
		list, err := age.ParseRecipients(keyIn(line))
		if err != nil && privateKey().MatchString(line) {
			return fmt.Errorf("%s, line %d: this is a private key; give the public key, which begins with age1", source, n)
		} else if err != nil {
			return fmt.Errorf("%s, line %d: this is not a valid public key of age, which begins with age1", source, n)
		}
		a.recipients, a.publicKeys = append(a.recipients, list[0]), append(a.publicKeys, fmt.Sprint(list[0]))
	}
	if len(a.recipients) == before {
		return fmt.Errorf("%s has no public key", source)
	}
	return nil
}

func (a *Archive) String() string { return a.where }

// IsRemote reports whether the archive is in a bucket, where requests cost money.
func (a *Archive) IsRemote() bool { return IsURL(a.where) }

// HasIdentity reports whether a private key was given.
func (a *Archive) HasIdentity() bool { return len(a.identities) > 0 }

// RequireEncryption refuses a backup that is not encrypted if a private key was given. Whoever gives a
// key expects an encrypted backup, so another one may have taken its place.
func (a *Archive) RequireEncryption(b *Backup) error {
	if a.HasIdentity() && slices.ContainsFunc(b.Files(), func(f File) bool { return parseName(f.Name).holdsData() && !f.encrypted() }) {
		return fmt.Errorf("backup %s %w", b.ID, ErrNotEncrypted)
	}
	return nil
}

// ErrNotEncrypted continues a sentence that begins with a backup or a file.
var ErrNotEncrypted = errors.New("is not encrypted, but --identity was given. If you expected that, leave out --identity")

package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"sync"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// File is a file of a backup. It never changes once it is written. Its content is compressed with
// zstd and then, if the name ends in .age, encrypted.
type File struct {
	Name    string `json:"name"`
	Size    int64  `json:"size"`     // as stored
	SHA256  string `json:"sha256"`   // of the stored bytes
	RawSize int64  `json:"raw_size"` // of the content
}

func (f File) encrypted() bool { return strings.HasSuffix(f.Name, ".age") }

// ErrDamaged is wrapped by the error for a file that is not as it was written.
var ErrDamaged = errors.New("damaged")

// A small window keeps the memory of many parallel snapshots low, and costs little: values that
// resemble each other are spread evenly over a snapshot.
const window = 1 << 20

var encoders = sync.Pool{New: func() any {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window)) // the options are valid
	return e
}}

var decoders = sync.Pool{New: func() any {
	d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20)) // likewise
	return d
}}

// digest counts and hashes bytes.
type digest struct {
	hash.Hash
	n int64
}

func (d *digest) Write(p []byte) (int, error) {
	d.n += int64(len(p))
	return d.Hash.Write(p)
}

func (d *digest) hex() string { return hex.EncodeToString(d.Sum(nil)) }

// Write adds a file to the folder of a backup, with the content that src yields. The name gets a
// random part after stem, so that no run can overwrite a file of another. The file is not part of
// the backup until a saved manifest lists it.
func (a *Archive) Write(ctx context.Context, at Place, stem, extension string, src func(io.Writer) error) (File, error) {
	return a.write(ctx, at, stem, extension, a.recipients, src)
}

// WriteBytes is Write for content in memory.
func (a *Archive) WriteBytes(ctx context.Context, at Place, stem, extension string, content []byte) (File, error) {
	return a.Write(ctx, at, stem, extension, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

func (a *Archive) write(ctx context.Context, at Place, stem, extension string, recipients []age.Recipient, src func(io.Writer) error) (f File, err error) {
	f.Name = stem + "-" + strings.ToLower(rand.Text()[:8]) + "." + strconv.FormatInt(at.Seq, 10) + extension + ".zst"
	if len(recipients) > 0 {
		f.Name += ".age"
	}
	up, err := a.storage.Create(ctx, at.ID+"/"+f.Name)
	if err != nil {
		return f, WriteError{err}
	}
	if sized, ok := up.(SizedUpload); ok {
		sized.Expect(at.MaxBytes)
	}
	sent, stored := &countingWriter{w: up}, &digest{Hash: sha256.New()}
	if f.RawSize, err = encode(io.MultiWriter(sent, stored), recipients, src); err != nil {
		if up.Abort(); sent.err != nil {
			err = WriteError{sent.err}
		}
		return f, err
	}
	f.Size, f.SHA256 = stored.n, stored.hex()
	if err := up.Commit(); err != nil {
		return f, WriteError{err}
	}
	return f, nil
}

// writeJSON writes a part of a manifest. It holds no keys or values, and is never encrypted.
func (a *Archive) writeJSON(ctx context.Context, at Place, stem, extension string, v any) (File, error) {
	return a.write(ctx, at, stem, extension+".json", nil, func(w io.Writer) error { return json.NewEncoder(w).Encode(v) })
}

func (a *Archive) readJSON(ctx context.Context, id string, f File, v any) error {
	text, err := a.ReadBytes(ctx, id, f)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s is %w: %v", a.Path(id, f.Name), ErrDamaged, err)
	}
	return nil
}

func encode(dst io.Writer, recipients []age.Recipient, src func(io.Writer) error) (rawSize int64, err error) {
	var sealed io.WriteCloser
	if len(recipients) > 0 {
		if sealed, err = age.Encrypt(dst, recipients...); err != nil {
			return 0, err
		}
		dst = sealed
	}
	z := encoders.Get().(*zstd.Encoder)
	defer encoders.Put(z)
	z.Reset(dst)
	raw := &countingWriter{w: z}
	if err = src(raw); err == nil {
		err = z.Close()
	}
	if err == nil && sealed != nil {
		err = sealed.Close()
	}
	return raw.n, err
}

type countingWriter struct {
	w   io.Writer
	n   int64
	err error // the first that w has returned
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n, c.err = c.n+int64(n), cmp.Or(c.err, err)
	return n, err
}

// Path returns where a file of a backup is, for messages.
func (a *Archive) Path(id, name string) string { return a.where + "/" + id + "/" + name }

// Read passes the content of a file to use, and then verifies the checksum of the whole file. If
// the file is damaged, that is the error, whatever use has made of the content.
func (a *Archive) Read(ctx context.Context, id string, f File, use func(io.Reader) error) error {
	return a.readStored(ctx, id, f, func(src io.Reader) (err error) {
		if src, err = a.decrypt(f, src); err != nil {
			return fmt.Errorf("%s: %w", a.Path(id, f.Name), err)
		}
		return Decompress(src, use)
	})
}

// ReadBytes returns the content of a small file.
func (a *Archive) ReadBytes(ctx context.Context, id string, f File) ([]byte, error) {
	var content bytes.Buffer
	err := a.Read(ctx, id, f, func(r io.Reader) error {
		_, err := content.ReadFrom(io.LimitReader(r, f.RawSize))
		return err
	})
	return content.Bytes(), err
}

// Decompress passes the content of zstd data to use.
func Decompress(src io.Reader, use func(io.Reader) error) error {
	z := decoders.Get().(*zstd.Decoder)
	defer decoders.Put(z)
	if err := z.Reset(src); err != nil {
		return err
	}
	return use(z)
}

// Check verifies the checksum of a file, which needs no key.
func (a *Archive) Check(ctx context.Context, id string, f File) error {
	return a.readStored(ctx, id, f, func(io.Reader) error { return nil })
}

func (a *Archive) open(ctx context.Context, id string, f File) (io.ReadCloser, error) {
	body, err := a.storage.Open(ctx, id+"/"+f.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is missing: %w", a.Path(id, f.Name), fs.ErrNotExist)
	} else if a.IsRemote() && isUnreadable(err) { // the server's reply does not name the file
		return nil, fmt.Errorf("%s cannot be read: %w", a.Path(id, f.Name), err)
	}
	return body, err
}

func (a *Archive) decrypt(f File, src io.Reader) (io.Reader, error) {
	if !f.encrypted() {
		return src, nil
	}
	if !a.HasIdentity() {
		return nil, errors.New("the backup is encrypted; give its private key with --identity FILE")
	}
	return age.Decrypt(src, a.identities...)
}

// Abort wraps an error of a function that uses a file's content, if that error cannot come from
// damage. Read then returns it without reading the rest of the file.
type Abort struct{ Err error }

func (e Abort) Error() string { return e.Err.Error() }
func (e Abort) Unwrap() error { return e.Err }

const bufferBytes = 32 << 10 // less than a block of zstd, which is then read without a copy

func (a *Archive) readStored(ctx context.Context, id string, f File, use func(io.Reader) error) error {
	path := a.Path(id, f.Name)
	body, err := a.open(ctx, id, f)
	if err != nil {
		return err
	}
	defer body.Close()
	held, _ := a.storage.(*heldFile)
	if held != nil && held.name != id+"/"+f.Name {
		held = nil
	}
	if held != nil && held.verified { // the checksums of zstd and of the RDB still guard a second reading
		return use(bufio.NewReaderSize(Cancelable(ctx, body), bufferBytes))
	}
	stored := &digest{Hash: sha256.New()}
	src := io.TeeReader(Cancelable(ctx, body), stored)
	useErr := use(bufio.NewReaderSize(src, int(min(f.Size, bufferBytes))))
	if errors.As(useErr, new(Abort)) {
		return useErr
	}
	if _, err := io.Copy(struct{ io.Writer }{io.Discard}, src); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if stored.n != f.Size {
		return fmt.Errorf("%s is %w: it has %d bytes instead of %d", path, ErrDamaged, stored.n, f.Size)
	}
	if stored.hex() != f.SHA256 {
		return fmt.Errorf("%s is %w: its checksum is wrong", path, ErrDamaged)
	}
	if held != nil {
		held.verified = true
	}
	return useErr
}

// Cancelable returns a reader of r that fails once ctx has ended.
func Cancelable(ctx context.Context, r io.Reader) io.Reader { return cancelable{ctx, r} }

type cancelable struct {
	ctx context.Context
	r   io.Reader
}

func (c cancelable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// Package s3store keeps the files of an archive in an S3 bucket. The AWS SDK finds the credentials,
// signs the requests and repeats them. Only the program imports this package, so that nothing else
// has to compile or link the SDK.
//
// Read s3store.go, client.go, credentials.go, list.go, upload.go.
package s3store

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/skeindb/skein/internal/tools/archive"
)

// bucket is storage under a prefix of an S3 bucket.
type bucket struct {
	client        atomic.Pointer[s3.Client]
	name, prefix  string
	unconditional atomic.Bool // the server has refused a conditional PUT
	sorted        atomic.Bool // it lists names in order, so StartAfter skips only lower ones
	wholeFolders  atomic.Bool // it has refused to list a part of a folder
	stopping      atomic.Bool // see LimitRetries
}

// Open is an archive.Remote. It sends no request.
func Open(location, endpoint string) (archive.Storage, error) {
	name, prefix, _ := strings.Cut(location, "/")
	if name == "" || strings.ContainsAny(name, ":@") {
		return nil, errors.New("write an S3 location as s3://bucket/prefix, and give its server with --s3-endpoint")
	}
	b := &bucket{name: name, prefix: strings.Trim(path.Clean("/"+prefix), "/")}
	c, err := newClient(endpoint, &b.stopping)
	if err != nil {
		return nil, err
	}
	b.client.Store(c)
	return b, nil
}

// LimitRetries implements archive.Retrier.
func (b *bucket) LimitRetries() { b.stopping.Store(true) }

func (b *bucket) key(name string) *string { return aws.String(path.Join(b.prefix, name)) }

// contentMD5 returns the checksum that Object Lock requires. Unlike the newer ones, all servers know it.
func contentMD5(content []byte) *string {
	sum := md5.Sum(content)
	return aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

func (b *bucket) put(ctx context.Context, name string, content []byte, ifNoneMatch *string) error {
	_, err := b.client.Load().PutObject(ctx, &s3.PutObjectInput{Bucket: &b.name, Key: b.key(name),
		Body: bytes.NewReader(content), ContentMD5: contentMD5(content), IfNoneMatch: ifNoneMatch})
	return explain(err)
}

func (b *bucket) PutNew(ctx context.Context, name string, content []byte) error {
	if !b.unconditional.Load() {
		if err := b.put(ctx, name, content, aws.String("*")); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		b.unconditional.Store(true)
	}
	return b.put(ctx, name, content, nil)
}

func (b *bucket) Remove(ctx context.Context, name string) error {
	_, err := b.client.Load().DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: b.key(name)})
	if err = explain(err); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, b: b, name: name}
	return d, d.connect()
}

// download reads an object, and continues where it was if the connection breaks.
type download struct {
	ctx      context.Context
	b        *bucket
	name     string
	body     io.ReadCloser
	read     int64
	failures int // since the last progress
}

func (d *download) connect() error {
	in := &s3.GetObjectInput{Bucket: &d.b.name, Key: d.b.key(d.name)}
	if d.read > 0 {
		in.Range = aws.String(fmt.Sprintf("bytes=%d-", d.read))
	}
	out, err := d.b.client.Load().GetObject(d.ctx, in)
	if err != nil {
		return explain(err)
	}
	if d.body = out.Body; d.read > 0 && out.ContentRange == nil { // the server ignores ranges
		if _, err := io.CopyN(io.Discard, d.body, d.read); err != nil {
			return fmt.Errorf("continue the download of %s: %v", d.name, err)
		}
	}
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	if d.read += int64(n); n > 0 {
		d.failures = 0
	}
	if err != nil && err != io.EOF && d.failures < attempts {
		d.failures++
		d.body.Close()
		err = d.connect()
	}
	return n, err
}

func (d *download) Close() error { return d.body.Close() }

// Package s3store keeps the files of an archive in an S3 bucket. The AWS SDK finds the credentials,
// signs the requests and repeats them. Only the program imports this package, so that nothing else
// has to compile or link the SDK.
//
// Read s3store.go, client.go, credentials.go, upload.go.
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
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/skeindb/skein/internal/tools/archive"
)

// bucket is storage under a prefix of an S3 bucket.
type bucket struct {
	client        *s3.Client
	name, prefix  string
	unconditional atomic.Bool // the server has refused a conditional PUT
}

// Open is an archive.Remote. It sends no request.
func Open(location, endpoint string) (archive.Storage, error) {
	name, prefix, _ := strings.Cut(location, "/")
	if name == "" || strings.ContainsAny(name, ":@") {
		return nil, errors.New("write an S3 location as s3://bucket/prefix, and give its server with --s3-endpoint")
	}
	c, err := newClient(endpoint)
	if err != nil {
		return nil, err
	}
	return &bucket{client: c, name: name, prefix: strings.Trim(path.Clean("/"+prefix), "/")}, nil
}

func (b *bucket) key(name string) *string { return aws.String(path.Join(b.prefix, name)) }

// contentMD5 returns the checksum that Object Lock requires. Unlike the newer ones, all servers know it.
func contentMD5(content []byte) *string {
	sum := md5.Sum(content)
	return aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

func (b *bucket) put(ctx context.Context, name string, content []byte, ifNoneMatch *string) error {
	_, err := b.client.PutObject(ctx, &s3.PutObjectInput{Bucket: &b.name, Key: b.key(name),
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

func (b *bucket) List(ctx context.Context, dir string, filter archive.Filter) (names []string, err error) {
	dir = strings.TrimPrefix(*b.key(dir)+"/", "/")
	in := &s3.ListObjectsV2Input{Bucket: &b.name, Prefix: aws.String(dir + filter.Prefix), Delimiter: aws.String("/")}
	if filter.After != "" {
		in.StartAfter = aws.String(dir + filter.After)
	}
	for more := true; more; {
		page, err := b.client.ListObjectsV2(ctx, in)
		if err != nil {
			return nil, explain(err)
		}
		more, in.ContinuationToken = aws.ToBool(page.IsTruncated), page.NextContinuationToken
		add := func(key *string) {
			name := strings.TrimSuffix(strings.TrimPrefix(aws.ToString(key), dir), "/")
			if filter.Passes(name) {
				names = append(names, name)
			}
			more = more && (filter.Before == "" || name < filter.Before)
		}
		for _, o := range page.Contents {
			add(o.Key)
		}
		for _, p := range page.CommonPrefixes {
			add(p.Prefix)
		}
		if more && aws.ToString(in.ContinuationToken) == "" {
			return nil, fmt.Errorf("the S3 server cut the list of %s short", dir)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func (b *bucket) Remove(ctx context.Context, name string) error {
	_, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.name, Key: b.key(name)})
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
	out, err := d.b.client.GetObject(d.ctx, in)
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

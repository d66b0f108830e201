package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"

	"github.com/rhnvrm/simples3"
)

// bucket is storage under a prefix of an S3 bucket.
type bucket struct {
	name, prefix     string
	endpoint, region string
	credentials      *credentialSource
	transport        http.RoundTripper
}

func openBucket(location, endpoint string) (*bucket, error) {
	name, prefix, _ := strings.Cut(location, "/")
	if name == "" || strings.ContainsAny(name, ":@") {
		return nil, errors.New("write an S3 location as s3://bucket/prefix, and give its server with --s3-endpoint")
	}
	if strings.Contains(prefix, " ") { // the library signs it wrongly in a query
		return nil, errors.New("the S3 prefix must not contain a space")
	}
	transport, err := newTransport()
	if err != nil {
		return nil, err
	}
	b := &bucket{name: name, prefix: strings.Trim(path.Clean("/"+prefix), "/"), transport: transport,
		endpoint: cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")),
		region:   cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profile("config")["region"], "us-east-1")}
	if u, err := url.Parse(b.endpoint); b.endpoint != "" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil) {
		return nil, errors.New("the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
	}
	b.credentials = &credentialSource{region: b.region, transport: b.transport}
	return b, nil
}

// client returns a client whose requests end with ctx, and are retried.
func (b *bucket) client(ctx context.Context) (*simples3.S3, error) {
	c, err := b.credentials.get(ctx)
	if err != nil {
		return nil, err
	}
	return simples3.New(b.region, c.AccessKeyID, c.SecretAccessKey).SetToken(c.SessionToken).SetEndpoint(b.endpoint).
		SetClient(&http.Client{Transport: retrier{ctx, b.transport}}), nil
}

func (b *bucket) key(name string) string { return path.Join(b.prefix, name) }

func (b *bucket) open(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, b: b, key: b.key(name)}
	return d, d.connect()
}

// download reads an object, and continues where it was if the connection breaks.
type download struct {
	ctx      context.Context
	b        *bucket
	key      string
	body     io.ReadCloser
	read     int64
	failures int // since the last progress
}

func (d *download) connect() error {
	c, err := d.b.client(d.ctx)
	if err != nil {
		return err
	}
	body, err := c.FileDownload(simples3.DownloadInput{Bucket: d.b.name, ObjectKey: d.key})
	if err != nil {
		return err
	}
	d.body = body
	_, err = io.CopyN(io.Discard, body, d.read) // the library cannot ask for a range
	return err
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	if d.read += int64(n); n > 0 {
		d.failures = 0
	}
	for err != nil && err != io.EOF && d.ctx.Err() == nil && d.failures < attempts {
		d.failures++
		d.body.Close()
		if err = d.connect(); err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
	}
	return n, err
}

func (d *download) Close() error { return d.body.Close() }

func (b *bucket) list(ctx context.Context, dir string) (names []string, err error) {
	in := simples3.ListInput{Bucket: b.name, Prefix: strings.TrimPrefix(b.key(dir)+"/", "/"), Delimiter: "/"}
	for {
		c, err := b.client(ctx)
		if err != nil {
			return nil, err
		}
		page, err := c.List(in)
		if err != nil {
			return nil, err
		}
		for _, o := range page.Objects {
			if o.Key != in.Prefix {
				names = append(names, path.Base(o.Key))
			}
		}
		for _, prefix := range page.CommonPrefixes {
			names = append(names, path.Base(prefix))
		}
		if in.ContinuationToken = page.NextContinuationToken; !page.IsTruncated {
			return names, nil
		} else if in.ContinuationToken == "" {
			return nil, fmt.Errorf("the S3 server cut the list of %s short", in.Prefix)
		}
	}
}

func (b *bucket) remove(ctx context.Context, name string) error {
	c, err := b.client(ctx)
	if err == nil {
		err = c.FileDelete(simples3.DeleteInput{Bucket: b.name, ObjectKey: b.key(name)})
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func (b *bucket) create(ctx context.Context, name string) (upload, error) {
	return &multipart{ctx: ctx, b: b, key: b.key(name)}, nil
}

// multipart uploads an object. One part is sent while the next is filled. An object that is smaller
// than a part takes a single request.
type multipart struct {
	ctx     context.Context
	b       *bucket
	key, id string
	buf     []byte
	spare   []byte
	started int        // parts
	sending chan error // the result of the part that is being sent; nil if there is none
	parts   []simples3.CompletedPart
}

// partSize doubles after every thousand parts, because S3 allows only 10,000.
func (u *multipart) partSize() int { return 8 << 20 << (u.started / 1000) }

func (u *multipart) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), u.partSize()-len(u.buf))
		u.buf, rest = append(u.buf, rest[:n]...), rest[n:]
		if len(u.buf) == u.partSize() {
			if err := u.sendPart(); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (u *multipart) wait() error {
	if u.sending == nil {
		return nil
	}
	err := <-u.sending
	u.sending = nil
	return err
}

func (u *multipart) sendPart() error {
	if err := u.wait(); err != nil {
		return err
	}
	c, err := u.b.client(u.ctx)
	if err != nil {
		return err
	}
	if u.id == "" {
		out, err := c.InitiateMultipartUpload(simples3.InitiateMultipartUploadInput{Bucket: u.b.name, ObjectKey: u.key})
		if err != nil {
			return err
		}
		u.id = out.UploadID
	}
	u.started++
	in := simples3.UploadPartInput{Bucket: u.b.name, ObjectKey: u.key, UploadID: u.id, PartNumber: u.started, Body: bytes.NewReader(u.buf), Size: int64(len(u.buf))}
	u.buf, u.spare = u.spare[:0], u.buf
	done := make(chan error, 1)
	u.sending = done
	go func() {
		out, err := c.UploadPart(in)
		u.parts = append(u.parts, simples3.CompletedPart{PartNumber: in.PartNumber, ETag: out.ETag})
		done <- err
	}()
	return nil
}

func (u *multipart) Commit() (err error) {
	if u.id != "" && len(u.buf) > 0 {
		err = u.sendPart()
	}
	c, noClient := u.b.client(u.ctx)
	switch err = cmp.Or(err, u.wait(), noClient); {
	case err != nil:
	case u.id == "":
		_, err = c.FilePut(simples3.UploadInput{Bucket: u.b.name, ObjectKey: u.key, Body: bytes.NewReader(u.buf)})
	default:
		_, err = c.CompleteMultipartUpload(simples3.CompleteMultipartUploadInput{Bucket: u.b.name, ObjectKey: u.key, UploadID: u.id, Parts: u.parts})
	}
	if err != nil {
		u.Abort()
	}
	return err
}

func (u *multipart) Abort() {
	u.wait()
	if u.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), cleanupTime)
	defer cancel()
	if c, err := u.b.client(ctx); err == nil { // if this fails, the bucket's lifecycle rule has to remove the parts
		c.AbortMultipartUpload(simples3.AbortMultipartUploadInput{Bucket: u.b.name, ObjectKey: u.key, UploadID: u.id})
	}
}

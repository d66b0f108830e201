package s3store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/skeindb/skein/internal/tools/archive"
)

const (
	minPartSize = 8 << 20
	maxParts    = 10000
	cleanupTime = 10 * time.Second
)

func (b *bucket) Create(ctx context.Context, name string) (archive.Upload, error) {
	return &upload{ctx: ctx, b: b, name: name, partSize: minPartSize}, nil
}

// upload writes an object whose size is not known ahead. One part is sent while the next is filled. An
// object that is smaller than a part takes a single request. All parts but the last have the same size,
// as Cloudflare R2 requires.
type upload struct {
	ctx        context.Context
	b          *bucket
	name       string
	id         *string
	partSize   int
	buf, spare []byte
	started    int32      // parts
	sending    chan error // the result of the part that is being sent; nil if there is none
	parts      []types.CompletedPart
}

// Expect makes u an archive.SizedUpload.
func (u *upload) Expect(maxBytes int64) { u.partSize = max(minPartSize, int(maxBytes/maxParts)+1) }

func (u *upload) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		size := u.partSize
		n := min(len(rest), size-len(u.buf))
		if len(u.buf)+n > max(cap(u.buf), size/16) { // growing step by step would leave five times as much garbage
			u.buf = append(make([]byte, 0, size), u.buf...)
		}
		if u.buf, rest = append(u.buf, rest[:n]...), rest[n:]; len(u.buf) == size {
			if err := u.sendPart(); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (u *upload) wait() error {
	if u.sending == nil {
		return nil
	}
	err := <-u.sending
	u.sending = nil
	return err
}

func (u *upload) sendPart() error {
	if err := u.wait(); err != nil {
		return err
	}
	if u.id == nil {
		out, err := u.b.client.Load().CreateMultipartUpload(u.ctx, &s3.CreateMultipartUploadInput{Bucket: &u.b.name, Key: u.b.key(u.name)})
		if err != nil {
			return explain(err)
		}
		u.id = out.UploadId
	}
	u.started++
	part, number, done := u.buf, aws.Int32(u.started), make(chan error, 1)
	u.sending = done
	go func() {
		out, err := u.b.client.Load().UploadPart(u.ctx, &s3.UploadPartInput{Bucket: &u.b.name, Key: u.b.key(u.name), UploadId: u.id,
			PartNumber: number, Body: bytes.NewReader(part), ContentMD5: contentMD5(part)})
		if err == nil {
			u.parts = append(u.parts, types.CompletedPart{PartNumber: number, ETag: out.ETag})
		}
		done <- explain(err)
	}()
	if len(part) > minPartSize { // two such parts would take too much memory
		u.buf, u.spare = part[:0], nil
		return u.wait()
	}
	u.buf, u.spare = u.spare[:0], part
	return nil
}

func (u *upload) Commit() (err error) {
	if u.id == nil {
		return u.b.put(u.ctx, u.name, u.buf, nil)
	}
	if len(u.buf) > 0 {
		err = u.sendPart()
	}
	if err = cmp.Or(err, u.wait()); err == nil {
		err = u.complete()
	}
	if err != nil {
		u.Abort()
	}
	return err
}

func (u *upload) complete() error {
	_, err := u.b.client.Load().CompleteMultipartUpload(u.ctx, &s3.CompleteMultipartUploadInput{Bucket: &u.b.name, Key: u.b.key(u.name),
		UploadId: u.id, MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts}})
	if err = explain(err); errors.Is(err, fs.ErrNotExist) { // an attempt whose reply was lost may have completed it
		if body, openErr := u.b.Open(u.ctx, u.name); openErr == nil {
			return body.Close()
		}
	}
	return err
}

func (u *upload) Abort() {
	if u.wait(); u.id == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), cleanupTime)
	defer cancel()
	// If this fails, the bucket's lifecycle rule has to remove the parts.
	u.b.client.Load().AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &u.b.name, Key: u.b.key(u.name), UploadId: u.id})
}

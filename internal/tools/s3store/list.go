package s3store

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/skeindb/skein/internal/tools/archive"
)

// pathStyleRefusals are the codes of servers that want the bucket in the host name.
var pathStyleRefusals = []string{"SecondLevelDomainForbidden", "PathStyleDomainForbidden", "InvalidPathAccess", "VirtualHostDomainRequired", "PathStyleRequestNotAllowed"}

// List is the first request of every command, so it also finds out how the server wants to be addressed.
func (b *bucket) List(ctx context.Context, dir string, filter archive.Filter) ([]string, error) {
	for whole := b.wholeFolders.Load(); ; {
		c := b.client.Load()
		names, err := b.list(ctx, c, dir, filter, whole)
		switch r, refused := errors.AsType[*refusal](err); {
		case refused && c.Options().UsePathStyle && slices.Contains(pathStyleRefusals, r.code):
			b.client.Store(s3.New(c.Options(), func(o *s3.Options) { o.UsePathStyle = false }))
		case refused && !whole && filter != archive.Filter{} && (r.status == http.StatusBadRequest || r.Is(errors.ErrUnsupported)):
			whole = true // as in Amazon's directory buckets
		default:
			if whole && err == nil {
				b.wholeFolders.Store(true)
			}
			return names, err
		}
	}
}

// orderProof is how many names in ascending order show that a server sorts them.
const orderProof = 100

func (b *bucket) list(ctx context.Context, c *s3.Client, dir string, filter archive.Filter, whole bool) (names []string, err error) {
	dir = strings.TrimPrefix(*b.key(dir)+"/", "/")
	in := &s3.ListObjectsV2Input{Bucket: &b.name, Prefix: &dir, Delimiter: aws.String("/")}
	if !whole {
		if in.Prefix = aws.String(dir + filter.Prefix); filter.After != "" && b.sorted.Load() {
			in.StartAfter = aws.String(dir + filter.After)
		}
	}
	add := func(key *string) {
		if name := strings.TrimSuffix(strings.TrimPrefix(aws.ToString(key), dir), "/"); filter.Passes(name) {
			names = append(names, name)
		}
	}
	seen, last, ascending := 0, "", true
	for more := true; more; {
		page, err := c.ListObjectsV2(ctx, in)
		if err != nil {
			return nil, explain(err)
		}
		for _, o := range page.Contents {
			add(o.Key)
			seen, last, ascending = seen+1, aws.ToString(o.Key), ascending && last <= aws.ToString(o.Key)
		}
		for _, p := range page.CommonPrefixes {
			add(p.Prefix)
		}
		if !ascending || seen >= orderProof {
			b.sorted.Store(ascending)
		}
		if b.sorted.Load() && seen > 0 {
			if filter.Enough > 0 && len(names) >= filter.Enough {
				slices.Sort(names)
				return names[:filter.Enough], nil
			}
			if filter.Before != "" && last >= dir+filter.Before {
				break
			}
		}
		more, in.ContinuationToken = aws.ToBool(page.IsTruncated), page.NextContinuationToken
		if more && aws.ToString(in.ContinuationToken) == "" {
			return nil, fmt.Errorf("the S3 server cut the list of %s short", dir)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

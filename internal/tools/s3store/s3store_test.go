package s3store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/skeindb/skein/internal/tools/archive"
)

// serve returns a bucket on a loopback server with TLS, which checks credentials, signed headers and checksums.
func serve(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, body []byte)) archive.Storage {
	var mu sync.Mutex
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		sum := md5.Sum(body)
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=id/") || !strings.HasPrefix(r.Header.Get("X-Amz-Security-Token"), "token") ||
			strings.Contains(r.Header.Get("Authorization"), "accept-encoding") || r.Header.Get("Accept-Encoding") != "identity" ||
			r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) {
			t.Errorf("%s %s has the headers %v", r.Method, r.URL, r.Header)
		}
		handle(w, r, body)
	}))
	t.Cleanup(server.Close)
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{"ACCESS_KEY_ID": "id", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": "token", "CA_BUNDLE": bundle,
		"EC2_METADATA_DISABLED": "true", "CONFIG_FILE": os.DevNull, "SHARED_CREDENTIALS_FILE": os.DevNull} {
		t.Setenv("AWS_"+name, value)
	}
	b, err := Open("bucket/prefix", server.URL)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The server refuses every request once, loses its reply to the completion, and breaks off many downloads.
func TestTransfersSurviveFailures(t *testing.T) {
	var object []byte
	seen := map[string]int{}
	b := serve(t, func(w http.ResponseWriter, r *http.Request, body []byte) {
		seen[r.Method+r.URL.String()]++
		switch n := seen[r.Method+r.URL.String()]; {
		case n == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Query().Has("uploads"):
			io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodPut:
			object = append(object, body...)
		case r.Method == http.MethodPost:
			http.Error(w, "<Error><Code>NoSuchUpload</Code></Error>", http.StatusNotFound)
		case n < 2*attempts:
			w.Header().Set("Content-Length", strconv.Itoa(len(object)))
			w.Write(object[:n])
		default:
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(object))
		}
	})
	want := make([]byte, minPartSize+100)
	rand.Read(want)
	up, _ := b.Create(t.Context(), "file")
	_, err := up.Write(want)
	if err := cmp.Or(err, up.Commit()); err != nil {
		t.Fatal(err)
	}
	body, err := b.Open(t.Context(), "file")
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if got, err := io.ReadAll(body); !bytes.Equal(got, want) || err != nil {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
}

func TestRepliesToAConditionalPut(t *testing.T) {
	for status, want := range map[int]error{http.StatusPreconditionFailed: fs.ErrExist, http.StatusNotImplemented: nil, http.StatusInsufficientStorage: syscall.ENOSPC} {
		b := serve(t, func(w http.ResponseWriter, r *http.Request, _ []byte) {
			if r.Header.Get("If-None-Match") == "*" {
				w.WriteHeader(status)
			}
		})
		if err := b.PutNew(t.Context(), "file", nil); !errors.Is(err, want) {
			t.Errorf("status %d: got %v, want %v", status, err, want)
		}
	}
}

func TestPartsAreEqualAndHoldTheExpectedSize(t *testing.T) {
	const expected = 80 << 30
	sizes := make(chan int, 3)
	b := serve(t, func(w http.ResponseWriter, r *http.Request, body []byte) {
		if io.WriteString(w, "<Result><UploadId>1</UploadId></Result>"); r.Method == http.MethodPut {
			sizes <- len(body)
		}
	})
	up, _ := b.Create(t.Context(), "file")
	up.(archive.SizedUpload).Expect(expected)
	_, err := up.Write(make([]byte, 17<<20))
	if err := cmp.Or(err, up.Commit()); err != nil {
		t.Fatal(err)
	}
	if first, second := <-sizes, <-sizes; first != second || first*maxParts < expected {
		t.Errorf("the parts have %d and %d bytes", first, second)
	}
}

type handlerClient http.HandlerFunc

func (h handlerClient) Do(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

// The server wants the bucket in the host name, lists only whole folders, and does not sort them.
func TestListAtADemandingServer(t *testing.T) {
	b, names := serve(t, nil).(*bucket), []string{"log-9", "log-3", "shard-1", "log-1", "log-2"}
	b.client.Store(s3.New(b.client.Load().Options(), func(o *s3.Options) {
		o.BaseEndpoint = new("https://store.invalid")
		o.HTTPClient = handlerClient(func(w http.ResponseWriter, r *http.Request) {
			switch q := r.URL.Query(); {
			case r.URL.Host != "bucket.store.invalid":
				http.Error(w, "<Error><Code>PathStyleDomainForbidden</Code></Error>", http.StatusForbidden)
			case q.Has("start-after") || q.Get("prefix") != "prefix/":
				http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
			default:
				i, _ := strconv.Atoi(q.Get("continuation-token"))
				fmt.Fprintf(w, "<R><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken><Contents><Key>prefix/%s</Key></Contents></R>", i+1 < len(names), i+1, names[i])
			}
		})
	}))
	if got, err := b.List(t.Context(), "", archive.Filter{Prefix: "log-", After: "log-1", Before: "log-5"}); !slices.Equal(got, []string{"log-2", "log-3"}) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestStoppingProgramRepeatsLess(t *testing.T) {
	var reached, stopping atomic.Bool
	reached.Store(true)
	retryer := newRetryer(&reached, &stopping)
	for _, stops := range []bool{false, true} {
		stopping.Store(stops)
		_, first := retryer.RetryDelay(1, io.EOF)
		_, tenth := retryer.RetryDelay(10, io.EOF)
		_, silent := retryer.RetryDelay(1, os.ErrDeadlineExceeded)
		if first != nil || (tenth != nil) != stops || (silent != nil) != stops {
			t.Errorf("stopping %v: gives up with %v, %v and %v", stops, first, tenth, silent)
		}
	}
}

func TestRenewedCredentialsFileIsRead(t *testing.T) {
	sent := make(chan string, 1)
	b := serve(t, func(_ http.ResponseWriter, r *http.Request, _ []byte) { sent <- r.Header.Get("X-Amz-Security-Token") })
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_PROFILE", "backup")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	const profile = "[backup]\naws_access_key_id=id\naws_secret_access_key=secret\naws_session_token="
	for _, step := range []struct{ content, want string }{{profile + "token1", "token1"}, {"", "token1"}, {profile + "token2", "token2"}} {
		if err := cmp.Or(os.WriteFile(file, []byte(step.content), 0o600), b.Remove(t.Context(), "file")); err != nil {
			t.Fatal(err)
		}
		if got := <-sent; got != step.want {
			t.Errorf("with the file %q: sent %s, want %s", step.content, got, step.want)
		}
	}
}

// role issues new credentials at each call. The SDK caches them like those of its own providers for roles.
type role struct{ issued atomic.Int64 }

func (*role) UsesRefreshLifecycle() bool { return true }

func (r *role) Retrieve(context.Context) (aws.Credentials, error) {
	n := r.issued.Add(1)
	return aws.Credentials{AccessKeyID: fmt.Sprint("id/", n), SecretAccessKey: "secret", SessionToken: fmt.Sprint("token", n),
		CanExpire: true, Expires: time.Now().Add(12 * time.Hour)}, nil
}

// The bucket rejects the credentials of a role long before the time at which they were said to expire.
func TestRejectedCredentialsAreRenewed(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.Header.Get("X-Amz-Security-Token") != "token2" {
			http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
		}
	}).(*bucket)
	var source role
	b.client.Load().Options().Credentials.(*credentials).provider = aws.NewCredentialsCache(&source)
	b.LimitRetries()
	if err := b.Remove(t.Context(), "file"); err != nil {
		t.Errorf("after %d sets of credentials: %v", source.issued.Load(), err)
	}
}

// The folder has ten pages of names. A list may end early only if the server sorts them.
func TestListEndsWhereTheFilterDoes(t *testing.T) {
	const pages, perPage = 10, orderProof
	for _, tt := range []struct {
		sorted          bool
		filter          archive.Filter
		names, requests int
	}{
		{true, archive.Filter{Before: "0150"}, 150, 2},
		{true, archive.Filter{Enough: 150}, 150, 2},
		{false, archive.Filter{Before: "0150"}, 150, pages},
		{false, archive.Filter{Enough: 150}, pages * perPage, pages},
	} {
		var requests atomic.Int64
		b := serve(t, func(w http.ResponseWriter, r *http.Request, _ []byte) {
			requests.Add(1)
			page, _ := strconv.Atoi(r.URL.Query().Get("continuation-token"))
			fmt.Fprintf(w, "<R><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", page+1 < pages, page+1)
			for i := range perPage {
				n := page*perPage + i
				if !tt.sorted {
					n = pages*perPage - 1 - n
				}
				fmt.Fprintf(w, "<Contents><Key>prefix/%04d</Key></Contents>", n)
			}
			io.WriteString(w, "</R>")
		})
		names, err := b.List(t.Context(), "", tt.filter)
		if err != nil || len(names) != tt.names || names[0] != "0000" || int(requests.Load()) != tt.requests {
			t.Errorf("%+v: got %d names in %d requests, %v", tt, len(names), requests.Load(), err)
		}
	}
}

// A manifest that the server withholds makes one backup unreadable. Bad credentials fail the whole list.
func TestWithheldManifest(t *testing.T) {
	id := new(archive.Archive).NewBackup(archive.TimeOf(time.Now())).ID
	for code, listed := range map[string]bool{"InvalidObjectState": true, "AccessDenied": true, "KMS.DisabledException": true, "InvalidAccessKeyId": false} {
		b := serve(t, func(w http.ResponseWriter, r *http.Request, _ []byte) {
			if r.URL.Query().Has("list-type") {
				io.WriteString(w, "<ListBucketResult><CommonPrefixes><Prefix>prefix/"+id+"/</Prefix></CommonPrefixes></ListBucketResult>")
			} else {
				http.Error(w, "<Error><Code>"+code+"</Code></Error>", http.StatusForbidden)
			}
		})
		_, c, err := archive.Existing(t.Context(), "s3://bucket/prefix", archive.Options{Remote: func(_, _ string) (archive.Storage, error) { return b, nil }})
		if (err == nil) != listed || (c.Unreadable[id] != nil) != listed {
			t.Errorf("%s: got %v and the unreadable backups %v", code, err, c.Unreadable)
		}
	}
}

// Each request of an upload in two parts is refused in turn.
func TestUploadWithAMissingStepIsNoSuccess(t *testing.T) {
	var requests, refused, aborts atomic.Int64
	b := serve(t, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if requests.Add(1) == refused.Load() || r.Method == http.MethodGet {
			http.Error(w, "<Error><Code>NoSuchUpload</Code></Error>", http.StatusNotFound)
		} else if io.WriteString(w, "<Result><UploadId>1</UploadId></Result>"); r.Method == http.MethodDelete {
			aborts.Add(1)
		}
	})
	for refused.Add(1) <= 4 {
		requests.Store(0)
		up, _ := b.Create(t.Context(), "file")
		up.(*upload).partSize = 16
		if _, err := up.Write(make([]byte, 20)); err == nil && up.Commit() == nil {
			t.Errorf("the upload succeeds without request %d", refused.Load())
		}
	}
	if aborts.Load() != 3 {
		t.Errorf("%d of the 3 uploads that had begun were aborted", aborts.Load())
	}
}

func TestIncompleteListAndRefusedDeletionAreErrors(t *testing.T) {
	b := serve(t, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusForbidden)
		}
		io.WriteString(w, "<R><IsTruncated>true</IsTruncated></R>")
	})
	if _, err := b.List(t.Context(), "", archive.Filter{}); err == nil {
		t.Error("a list that cannot be continued counts as complete")
	}
	if b.Remove(t.Context(), "file") == nil {
		t.Error("the file counts as deleted")
	}
}

func TestListThatBreaksOffIsRepeated(t *testing.T) {
	const whole = "<R><Contents><Key>prefix/a</Key></Contents><Contents><Key>prefix/b</Key></Contents></R>"
	requests := 0
	b := serve(t, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		requests++
		if requests == 1 {
			w.Header().Set("Content-Length", "400")
		}
		io.WriteString(w, whole[:min(len(whole), 43*requests)])
	})
	if names, err := b.List(t.Context(), "", archive.Filter{}); err != nil || len(names) != 2 {
		t.Errorf("got %q, %v after %d requests", names, err, requests)
	}
}

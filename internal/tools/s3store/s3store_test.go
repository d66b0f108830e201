package s3store

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/tools/archive"
)

// serve returns a bucket on a loopback server with TLS, which checks credentials and checksums.
func serve(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, body []byte)) archive.Storage {
	var mu sync.Mutex
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		sum := md5.Sum(body)
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=id/") || r.Header.Get("X-Amz-Security-Token") != "token" ||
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
	want := make([]byte, firstPartSize+100)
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

func TestPartsHoldATebibyte(t *testing.T) {
	total := 0
	for u := (upload{}); u.started < 10000; u.started++ {
		total += u.partSize()
	}
	if total < 1<<40 {
		t.Errorf("10,000 parts hold %d bytes", total)
	}
}

package archive

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// The server refuses every request once, and breaks off many downloads, each a byte later than the last.
func TestS3Retries(t *testing.T) {
	var mu sync.Mutex
	var object []byte
	requests := map[string]int{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		requests[r.Method]++
		switch n := requests[r.Method]; {
		case !strings.Contains(r.Header.Get("Authorization"), "Credential=id/") || r.Header.Get("X-Amz-Security-Token") != "token":
			w.WriteHeader(http.StatusForbidden)
		case n == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Method == http.MethodPut:
			object = body
		case n < 3*attempts:
			w.Header().Set("Content-Length", strconv.Itoa(len(object)))
			w.Write(object[:n])
		default:
			w.Write(object)
		}
	}))
	defer server.Close()
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CA_BUNDLE", bundle)
	for name, value := range map[string]string{"ACCESS_KEY_ID": "id", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": "token", "REGION": "test", "CONFIG_FILE": t.TempDir()} {
		t.Setenv("AWS_"+name, value)
	}
	a, err := Open("s3://bucket/prefix", Options{Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	f, err := a.WriteBytes(t.Context(), "id", "shard-1", ".rdb", []byte("content"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := a.ReadBytes(t.Context(), "id", f); string(got) != "content" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
}

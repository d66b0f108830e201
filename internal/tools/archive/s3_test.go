package archive

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// The server refuses every request once, and breaks off the first download in its middle.
func TestS3Retries(t *testing.T) {
	var mu sync.Mutex
	var object []byte
	requests := map[string]int{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
		case n == 2:
			w.Header().Set("Content-Length", strconv.Itoa(len(object)))
			w.Write(object[:len(object)/2])
		default:
			w.Write(object)
		}
	}))
	defer server.Close()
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

package kube

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/skeindb/skein/internal/tools/health"
)

func TestNextPod(t *testing.T) {
	const primary, replica, witness = 0, 1, 2
	for _, tt := range []struct {
		name, want string // want is empty if the roll must wait
		change     func([]pod, *health.Picture)
	}{
		{"healthy", "replica", func([]pod, *health.Picture) {}},
		{"only the primary is left", "primary", func(p []pod, _ *health.Picture) { p[replica].outdated, p[witness].outdated = false, false }},
		{"an old pod does not start", "witness", func(p []pod, _ *health.Picture) { p[witness].running, p[witness].ready = false, false }},
		{"an old pod is not ready", "witness", func(p []pod, _ *health.Picture) { p[witness].ready = false }},
		{"a new pod is not ready", "", func(p []pod, _ *health.Picture) { p[witness].outdated, p[witness].ready = false, false }},
		{"a new pod does not start, and an old one is building an index", "", func(p []pod, _ *health.Picture) { p[witness], p[replica].ready = pod{version: "2"}, false }},
		{"a new pod does not start, and an old one is restarting", "", func(p []pod, _ *health.Picture) {
			p[witness], p[primary].running, p[primary].ready = pod{version: "2"}, false, false
		}},
		{"a pod is being replaced, and an old one is restarting", "", func(p []pod, _ *health.Picture) {
			p[witness], p[primary].running, p[primary].ready = pod{}, false, false
		}},
		{"only the new template starts", "primary", func(p []pod, _ *health.Picture) {
			for i := range p {
				p[i].ready, p[i].running, p[i].outdated = false, i == witness, i != witness
			}
		}},
		{"a pod is terminating", "", func(p []pod, _ *health.Picture) { p[witness], p[replica].ready = pod{name: "witness"}, false }},
		{"a dead pod still counts as ready", "", func(_ []pod, c *health.Picture) { c.Nodes[witness].Up = false }},
		{"the last copy is not ready", "", func(p []pod, c *health.Picture) { p[primary].ready, c.Nodes[replica].LinkUp = false, false }},
		{"the last copy waits for its broken replica", "replica", func(p []pod, c *health.Picture) {
			p[primary].ready, p[replica].ready, c.Nodes[replica].LinkUp = false, false, false
		}},
		{"the login fails", "", func(p []pod, c *health.Picture) { p[primary].ready, *c = false, health.Picture{} }},
	} {
		cluster := &health.Picture{Cluster: true, Shards: []health.Shard{{Replicas: []int{replica}, Count: health.SlotCount}}}
		var pods []pod
		for i, name := range []string{"primary", "replica", "witness"} {
			pods = append(pods, pod{name: name, addr: name, version: "1", outdated: true, running: true, ready: true})
			cluster.Nodes = append(cluster.Nodes, &health.Node{ID: name, Addr: name, Up: true, Replica: i == replica, LinkUp: i == replica})
		}
		tt.change(pods, cluster)
		got, err := nextPod(pods, func(string) *health.Picture { return cluster })
		if (err != nil) != (tt.want == "") || err == nil && got.name != tt.want {
			t.Errorf("%s: got %v, %v; want %q", tt.name, got, err, tt.want)
		}
	}
}

func TestExhaustedBudgetProtectsReadyPods(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); !bytes.Contains(body, []byte(`{"preconditions":{"resourceVersion":"7"}}`)) {
			t.Errorf("%s %s has the body %s", r.Method, r.URL, body)
		}
		if r.Method == http.MethodPost && r.URL.Path == "/api/v1/namespaces/shop/pods/a/eviction" {
			w.WriteHeader(http.StatusTooManyRequests)
		} else if r.Method == http.MethodPost {
			http.Error(w, `{"reason":"Forbidden"}`, http.StatusForbidden)
		}
	}))
	defer server.Close()
	a := &api{server: server.URL, namespace: "shop", tokenFile: os.DevNull}
	if err := a.evict(t.Context(), pod{name: "b", version: "7", ready: true}); err != nil {
		t.Errorf("with a Role that allows only deleting: %v", err)
	}
	for ready, want := range map[bool]error{true: errNotNow, false: nil} {
		if err := a.evict(t.Context(), pod{name: "a", version: "7", ready: ready}); !errors.Is(err, want) {
			t.Errorf("ready %t: got %v, want %v", ready, err, want)
		}
	}
}

package health

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
)

func TestOOMNamesTheLimit(t *testing.T) {
	for _, tt := range []struct{ name, info, want string }{
		{"memory-reserve", "mem_oom:1 maxmemory:0", "memory-reserve"},
		{"memory-reserve below maxmemory", "mem_oom:1 maxmemory:9000", "memory-reserve"},
		{"container below maxmemory", "mem_oom:1 maxmemory:9000 mem_container_room:900", "container"},
		{"maxmemory below container", "mem_oom:1 maxmemory:900 mem_container_room:9000", "reached maxmemory"},
		{"Redis without keys to evict", "maxmemory:900 maxmemory_policy:allkeys-lru", "reached maxmemory"},
		{"eviction is under way", "mem_oom:0 maxmemory:900 maxmemory_policy:allkeys-lru db0:keys=1,expires=0,avg_ttl=0", ""},
	} {
		s := &source{info: client.Fields(strings.ReplaceAll("used_memory:1000 "+tt.info, " ", "\n"))}
		s.noteMemory()
		if (len(s.refusals) == 0) != (tt.want == "") || tt.want != "" && !strings.Contains(s.refusals[0].text, tt.want) {
			t.Errorf("%s: refusals %v, want %q", tt.name, s.refusals, tt.want)
		}
	}
}

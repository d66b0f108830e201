package bus

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Without cluster-link-sendbuf-limit no published message is dropped for a long queue.
func TestSendLimitsOfLinks(t *testing.T) {
	const outbound = model.LinkID(1)
	inbound := model.InboundLink(1)
	var links linkTable
	links.init()
	links.m[outbound], links.m[inbound] = &link{size: 1 << 30}, &link{size: 1 << 30}
	links.queued.Store(2 << 30)
	for limit, want := range map[int64][]model.LinkID{0: {inbound}, 1 << 20: {outbound, inbound}, 1 << 31: nil} {
		if got := slices.Sorted(slices.Values(links.over(limit))); !slices.Equal(got, want) {
			t.Errorf("limit %d: closes %v, want %v", limit, got, want)
		}
	}
}

package dashboard

import (
	"context"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/tools/balance"
)

// heatMap is the weight of each slot, with the plan that evens out the primaries.
type heatMap struct {
	At      time.Time        `json:"at"`
	Weights *balance.Weights `json:"weights"`
	Sampled bool             `json:"sampled,omitempty"`
	Plan    *balance.Plan    `json:"plan,omitempty"`
	Command string           `json:"command,omitempty"` // carries out such a plan
	Error   string           `json:"error,omitempty"`
}

// heatCache lets readers share a measurement, which costs the nodes many commands.
type heatCache struct {
	mu   sync.Mutex // held during a measurement
	last map[balance.Metric]*heatMap
}

const heatLifetime = 3 * time.Second

// heat serves a heat map. It names no keys, so it needs no ACL login.
func (p *Page) heat(w http.ResponseWriter, r *http.Request) {
	switch by := balance.Metric(r.URL.Query().Get("by")); {
	case by != balance.Keys && by != balance.Memory && by != balance.Load:
		http.Error(w, "The heat map shows keys, memory or load.", http.StatusBadRequest)
	case !p.o.Watcher.Picture().Cluster:
		http.Error(w, "Only a cluster has slots.", http.StatusConflict)
	default:
		reply(w, p.measure(r.Context(), by))
	}
}

func (p *Page) measure(ctx context.Context, by balance.Metric) *heatMap {
	c := &p.heats
	c.mu.Lock()
	defer c.mu.Unlock()
	if h := c.last[by]; h != nil && time.Since(h.At) < heatLifetime {
		return h
	}
	picture := p.o.Watcher.Picture()
	weights, sampled, err := balance.Estimate(ctx, picture, p.o.Watcher.Connect, by)
	h := &heatMap{Weights: weights, Sampled: sampled}
	if err == nil && by != balance.Keys {
		if h.Plan = new(balance.NewPlan(picture, weights, by)); len(h.Plan.Moves) > 0 {
			h.Command = p.o.Watcher.Suggest("skein cluster rebalance --by "+string(by), h.Plan.Shares[0].Addr)
		}
		if by == balance.Memory {
			err = h.Plan.CheckRoom(picture, func() (*balance.Weights, error) { return weights, nil })
		}
	}
	if err != nil {
		h.Error = err.Error()
	}
	for slot, weight := range weights {
		weights[slot] = math.Round(weight*1000) / 1000 // for shorter JSON
	}
	if c.last == nil {
		c.last = map[balance.Metric]*heatMap{}
	}
	if h.At = time.Now(); ctx.Err() == nil {
		c.last[by] = h
	}
	return h
}

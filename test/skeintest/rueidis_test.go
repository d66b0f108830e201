package skeintest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/skeindb/skein/skeintest"
)

// rueidis with its default options (RESP3, CLIENT TRACKING ON OPTIN, SETINFO)
// caches values and hears of changes, over real sockets.
func TestRueidisCachesValues(t *testing.T) {
	t.Parallel()
	addr := skeintest.Server(t).Addr()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dial := func() rueidis.Client {
		c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, ForceSingleClient: true})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	reader, writer := dial(), dial()
	defer reader.Close()
	defer writer.Close()
	set := func(v string) {
		t.Helper()
		if err := writer.Do(ctx, writer.B().Set().Key("k").Value(v).Build()).Error(); err != nil {
			t.Fatal(err)
		}
	}
	get := func() (string, bool) {
		t.Helper()
		r := reader.DoCache(ctx, reader.B().Get().Key("k").Cache(), time.Minute)
		v, err := r.ToString()
		if err != nil {
			t.Fatal(err)
		}
		return v, r.IsCacheHit()
	}
	set("1")
	if v, hit := get(); v != "1" || hit {
		t.Errorf("first read %q, from the cache %v", v, hit)
	}
	if v, hit := get(); v != "1" || !hit {
		t.Errorf("second read %q, from the cache %v", v, hit)
	}
	set("2")
	for v, _ := get(); v != "2"; v, _ = get() {
		if ctx.Err() != nil {
			t.Fatal("the reader does not hear of the change")
		}
		time.Sleep(time.Millisecond)
	}
	if v, hit := get(); v != "2" || !hit {
		t.Errorf("read %q, from the cache %v", v, hit)
	}
	if list, err := writer.Do(ctx, writer.B().ClientList().Build()).ToString(); !strings.Contains(list, "lib-name=rueidis") {
		t.Errorf("no client has told its library: %q, %v", list, err)
	}

	// Blocking commands and messages through the same client.
	go func() {
		writer.Do(ctx, writer.B().Rpush().Key("q").Element("x").Build())
		for {
			n, err := writer.Do(ctx, writer.B().Publish().Channel("ch").Message("hi").Build()).AsInt64()
			if err != nil || n > 0 {
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	if v, err := reader.Do(ctx, reader.B().Blpop().Key("q").Timeout(5).Build()).AsStrSlice(); err != nil || len(v) != 2 || v[1] != "x" {
		t.Errorf("BLPOP: %q, %v", v, err)
	}
	got := make(chan string, 1)
	subCtx, stop := context.WithCancel(ctx)
	defer stop()
	go reader.Receive(subCtx, reader.B().Subscribe().Channel("ch").Build(), func(m rueidis.PubSubMessage) {
		select {
		case got <- m.Message:
		default:
		}
	})
	select {
	case m := <-got:
		if m != "hi" {
			t.Errorf("message %q", m)
		}
	case <-ctx.Done():
		t.Error("no message")
	}
}

package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// A poll reads the cluster's definitions when a backup begins and before it stops, so that it cannot end without them.
// In between they have a connection of their own. The node asks the others before it replies, and one slow node would
// otherwise delay the polls until the backup has a gap.

// definitionSource returns the node to ask, and when the definitions were last read. A zero time leaves that to a poll.
// Only one node is asked, so that a change which is still spreading does not seem to come and go.
func (r *recorder) definitionSource() (addr string, last time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.streams) == 0 {
		return "", time.Time{}
	}
	return r.streams[0].addr, r.exported
}

// followDefinitions reads the definitions once a second, until ctx ends.
func (r *recorder) followDefinitions(ctx context.Context) {
	for ; ctx.Err() == nil; sleep(ctx, time.Second) {
		addr, last := r.definitionSource()
		if last.IsZero() {
			continue
		}

		err := r.followDefinitionsAt(ctx, addr)
		_, last = r.definitionSource()
		if err != nil && ctx.Err() == nil && !last.IsZero() && time.Since(last) > patience {
			r.warn(fmt.Errorf("read the cluster's shared settings: %w", err))
		}
	}
}

// followDefinitionsAt does that for as long as addr is the source.
func (r *recorder) followDefinitionsAt(ctx context.Context, addr string) error {
	conn, err := r.login.Open(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()

	for c := (&contact{conn: conn}); ctx.Err() == nil; sleep(ctx, time.Second) {
		source, last := r.definitionSource()
		if source != addr || last.IsZero() {
			break
		}
		if err := r.readDefinitions(addr, c, last); err != nil {
			return err
		}
	}
	return nil
}

// readDefinitions replaces the definitions that were read at last. It drops the reply if a later reading has become due meanwhile.
func (r *recorder) readDefinitions(addr string, c *contact, last time.Time) error {
	if c.noExport {
		return nil
	}
	all, err := transfer.Export(func(args ...string) (resp.Reply, error) {
		v, err := c.conn.Ask(askTime, args...)
		c.noExport = client.HasCode(err, "ERR", "NOPERM")
		return v, err
	})

	switch {
	case client.HasCode(err, "NOPERM"):
		r.notify("the cluster's shared settings are not saved. That needs the rights to run CLUSTER DEFINITIONS, CONFIG SET and ACL SETUSER")
	case c.noExport, client.Refused(err): // the last ones stay
	case err != nil:
		return fmt.Errorf("%s: CLUSTER DEFINITIONS: %w", addr, err)
	default:
		if !r.Users {
			all = transfer.WithoutSecrets(all)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.exported.Equal(last) {
			r.definitions, r.exported = transfer.FormatDefinitions(all), time.Now()
		}
	}
	return nil
}

package health

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/client"
)

// source is a node that is asked, and its last answers.
type source struct {
	addr string
	conn *client.Conn

	err     string // why it did not answer; "": it did
	info    map[string]string
	refuses string // why its cluster state is fail; "" if it is ok
	table   string // of CLUSTER NODES; "" in standalone mode
	exports []Migration
	after   int64 // id of the last event that it reported
	events  []Event
	silent  bool // it does not know CLUSTER EVENTS
	plain   bool // it does not know CLUSTER GETSLOTMIGRATIONS
	brief   bool // do not ask for events
	runID   string

	refusals []refusal // of writes
	outsider bool      // it is not a member of the cluster that is watched
}

func (s *source) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// ask asks the node for its present state.
func (s *source) ask(ctx context.Context, o *Options) {
	err := s.questions(ctx, o)
	s.err = ""
	if err != nil {
		s.err = err.Error()
		s.hangUp()
	}
}

func (s *source) questions(ctx context.Context, o *Options) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if s.conn == nil {
		conn, err := o.Dial(ctx, s.addr)
		if err != nil {
			return err
		}
		user, password := "", ""
		if o.Auth != nil {
			user, password = o.Auth()
		}
		if s.conn, err = client.On(conn, user, password, askTimeout); err != nil {
			return err
		}
	}
	info, err := s.do("INFO")
	if err != nil {
		return err
	}
	s.info = client.Fields(info.Text())
	if s.info["cluster_enabled"] != "1" {
		s.table = ""
		return s.askWrites(nil)
	}
	table, err := s.do("CLUSTER", "NODES")
	if err != nil {
		return err
	}
	s.table = table.Text()
	state, err := s.do("CLUSTER", "INFO")
	if err != nil && !client.Refused(err) {
		return err
	}
	s.refuses = ""
	cluster := client.Fields(state.Text())
	if cluster["cluster_state"] == "fail" {
		s.refuses = cmp.Or(cluster["cluster_state_reason"], "its log says why")
	}
	if err := s.askWrites(cluster); err != nil {
		return err
	}
	if id := s.info["run_id"]; id != s.runID { // a new process counts from the start again
		s.runID, s.after, s.silent, s.plain = id, 0, false, false
	}
	if s.brief {
		return nil
	}
	if err := s.askExports(); err != nil || s.silent {
		return err
	}
	list, err := s.do("CLUSTER", "EVENTS", "AFTER", strconv.FormatInt(s.after, 10), "COUNT", "500")
	if s.silent = client.Refused(err); s.silent {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range list.Elems {
		s.events = append(s.events, eventOf(e.Elems))
		s.after = s.events[len(s.events)-1].id
	}
	return nil
}

// askExports asks a primary which slots it is giving away as a whole.
func (s *source) askExports() error {
	s.exports = nil
	if s.plain || s.info["role"] != "master" {
		return nil
	}
	jobs, err := s.do("CLUSTER", "GETSLOTMIGRATIONS")
	if s.plain = client.Refused(err); s.plain {
		return nil
	}
	for _, job := range jobs.Elems {
		f := map[string]string{}
		for i := 0; i+1 < len(job.Elems); i += 2 {
			f[job.Elems[i].Text()] = job.Elems[i+1].Text()
		}
		if f["operation"] != "EXPORT" || slices.Contains([]string{"success", "failed", "canceled", "cancelled"}, f["state"]) {
			continue
		}
		for _, word := range strings.Fields(f["slot_ranges"]) {
			if r, ok := parseRange(word); ok {
				s.exports = append(s.exports, Migration{Slots: r, From: f["source_node"], To: f["target_node"]})
			}
		}
	}
	return err
}

// do sends one command. An error reply is returned as an error, too.
func (s *source) do(args ...string) (resp.Reply, error) { return s.conn.Ask(askTimeout, args...) }

func eventOf(pairs []resp.Reply) (e Event) {
	for i := 0; i+1 < len(pairs); i += 2 {
		switch v := pairs[i+1]; pairs[i].Text() {
		case "id":
			e.id = v.Int
		case "time":
			e.At = v.Int
		case "kind":
			e.Kind = v.Text()
		case "level":
			e.Alarm = v.Text() == "warning"
		case "text":
			e.Text = v.Text()
		case "node":
			e.Node = v.Text()
		case "other":
			e.Other = v.Text()
		}
	}
	return e
}

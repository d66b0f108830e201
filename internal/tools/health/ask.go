package health

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/base/resp"
)

// source is a node that is asked, and its last answers.
type source struct {
	addr    string
	conn    *client.Conn
	reused  bool // conn is from an earlier look
	timeout time.Duration
	brief   bool // ask only what decides whether the node serves

	err        string // why it did not answer; "": it did
	cause      error  // err with its type
	rejected   bool   // err is an error reply, so the node runs; refusals explains it
	full       bool   // it has no place for another client
	turnedAway bool   // it has refused a connection of this look for lack of room
	noPing     bool   // it denies our user PING, so refusals may be incomplete
	info       map[string]string
	cluster    map[string]string // of CLUSTER INFO
	table      client.Table      // nil in standalone mode
	refuses    string            // why its cluster state is fail; "" if it is ok
	recovering bool              // it has restarted, and answers LOADING until it has compared its data
	refusals   []refusal
	outsider   bool // it is not a member of the cluster that is watched

	password     bool // it requires a password
	noMasterAuth bool // it is a replica without a link and without masterauth

	hitRate, latency ratio
	pointDue         bool     // this look adds a point to the history
	counters         counters // at the last point
	activity         activity // between the last two points

	runID        string
	exports      []Migration
	events       []Event
	after        int64 // id of the last event that it reported
	stall        stall
	unsaved      bool // it cannot save nodes.conf
	noEvents     bool // it does not know CLUSTER EVENTS
	noHistogram  bool // it refuses LATENCY HISTOGRAM
	noMigrations bool // it does not know CLUSTER GETSLOTMIGRATIONS

	sums   map[string]string // of its definitions; nil: unknown
	noSums bool              // it refuses to tell them

	clock      *clockReading
	catalog    catalogProblems
	noProblems bool // it refuses to tell them
}

// stall is a replica's report that it cannot be elected without an operator.
type stall struct {
	at     int64 // Unix milliseconds, of the node's clock
	reason string
	option string // of CLUSTER FAILOVER, that promotes it anyway
}

// stallMillis is how long a stall counts. The replica repeats the event every ten seconds.
const stallMillis = 15_000

// stalls has the explanation and the remedy for each reason that a replica reports.
var stalls = map[reasons.Code]stall{
	reasons.NoData:       {reason: "no complete data of this shard", option: "TAKEOVER"},
	reasons.MissedWrites: {reason: "this replica has missed writes of its primary", option: "FORCE"},
	reasons.DataTooOld:   {reason: "data too old", option: "FORCE"},
	reasons.NotInSync:    {reason: "it is not in the in-sync set", option: "TAKEOVER"},
}

func (s *source) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// ask asks the node for its present state.
func (s *source) ask(ctx context.Context, o *Options) {
	err := s.insist(ctx, o)
	s.err, s.cause, s.rejected = "", err, false
	if err == nil {
		return
	}
	s.err, s.refusals = err.Error(), nil
	if r := rejection(err); r != nil {
		s.rejected, s.refusals = true, []refusal{*r}
	}
	s.hangUp()
}

// insist is questions with a second attempt if the node is full, because Skein then still answers questions about itself.
func (s *source) insist(ctx context.Context, o *Options) error {
	s.turnedAway = false
	err := s.questions(ctx, o)
	if client.Is(err, client.TooManyClients) {
		s.hangUp()
		s.turnedAway = true
		err = s.questions(ctx, o)
	}
	return err
}

func (s *source) questions(ctx context.Context, o *Options) error {
	if err := s.connect(ctx, o); err != nil {
		return err
	}
	info, err := s.do("INFO")
	if err != nil {
		return err
	}
	s.info = client.Fields(info.Text())
	s.clock = readClock(s.info)
	if id := s.info["run_id"]; id != s.runID { // a new process counts from the start again
		s.runID, s.after, s.noEvents, s.noMigrations, s.stall, s.unsaved = id, 0, false, false, stall{}, false
		s.noHistogram, s.noSums, s.noProblems = false, false, false
	}
	if err := s.askCluster(); err != nil {
		return err
	}
	if err := s.askRefusals(ctx, o); err != nil || s.paused() {
		return err
	}
	if err := s.askMasterAuth(); err != nil || s.brief {
		return err
	}
	askDelays := func() error { return s.askDelays(o.NameKeys) }
	for _, ask := range []func() error{s.askMetrics, askDelays, s.askUsers, s.askExports, s.askEvents, s.askDefinitions} {
		if err := ask(); err != nil {
			return err
		}
	}
	s.unsaved = s.cluster["cluster_config_save_status"] == "err"
	return nil
}

func (s *source) connect(ctx context.Context, o *Options) error {
	s.timeout = cmp.Or(o.Timeout, askTimeout)
	if s.reused = s.conn != nil; s.reused {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	conn, err := o.Dial(ctx, s.addr)
	if err != nil {
		return err
	}
	user, password := "", ""
	if o.Auth != nil {
		user, password = o.Auth()
	}
	s.password = password != ""
	if o.LogIn != nil {
		ready, err := o.LogIn(ctx, conn, s.addr)
		if err != nil {
			conn.Close()
			return err
		}
		if ready != nil {
			conn, user, password = ready, "", ""
		}
	}
	if s.conn, err = client.On(conn, user, password, s.timeout); err == nil && o.Name != "" {
		if _, err = s.tell("HELLO", "2", "SETNAME", o.Name); err != nil { // unlike CLIENT SETNAME, it needs no right
			s.hangUp()
		}
	}
	return err
}

func (s *source) askCluster() error {
	s.table, s.cluster, s.refuses = nil, nil, ""
	if s.info["cluster_enabled"] != "1" {
		return nil
	}
	table, err := s.do("CLUSTER", "NODES")
	if client.Refused(err) && s.loading() { // Redis 7.0 does not tell while it loads
		return nil
	} else if err != nil {
		return err
	}
	s.table, _ = client.ParseTable(table.Text()) // a report on the readable lines is better than none
	state, err := s.tell("CLUSTER", "INFO")
	if s.cluster = client.Fields(state.Text()); s.cluster["cluster_state"] == "fail" {
		s.refuses = cmp.Or(s.cluster["cluster_state_reason"], "its log has the reason")
	}
	return err
}

// askMasterAuth checks the most common reason for which a replica has no link.
func (s *source) askMasterAuth() error {
	if s.noMasterAuth = false; s.info["master_link_status"] != "down" {
		return nil
	}
	v, err := s.tell("CONFIG", "GET", "masterauth")
	s.noMasterAuth = len(v.Elems) == 2 && v.Elems[1].Text() == ""
	return err
}

func (s *source) askEvents() error {
	if s.noEvents {
		return nil
	}
	list, err := s.do("CLUSTER", "EVENTS", "AFTER", strconv.FormatInt(s.after, 10), "COUNT", strconv.Itoa(keepEvents))
	if client.Refused(err) {
		s.noEvents = !s.loading()
		return nil
	}
	for _, elem := range list.Elems {
		e := eventOf(elem.Elems)
		s.events, s.after = append(s.events, e), e.id
		if stalled, ok := stalls[reasons.Parse(e.code)]; ok && e.Kind == "cluster" {
			stalled.at = e.At
			s.stall = stalled
		}
	}
	if number(s.info["server_time_usec"])/1000-s.stall.at > stallMillis || s.info["master_link_status"] != "down" {
		s.stall = stall{}
	}
	return err
}

// askExports asks a primary which slots it is giving away as a whole.
func (s *source) askExports() error {
	s.exports = nil
	if s.noMigrations || s.table == nil || s.info["role"] != "master" {
		return nil
	}
	jobs, err := s.do("CLUSTER", "GETSLOTMIGRATIONS")
	if client.Refused(err) {
		s.noMigrations = client.HasCode(err, "ERR")
		return nil
	}
	for _, job := range jobs.Elems {
		f := job.Fields()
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
func (s *source) do(args ...string) (resp.Reply, error) { return s.conn.Ask(s.timeout, args...) }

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
		case "code":
			e.code = v.Text()
		case "node":
			e.Node = v.Text()
		case "other":
			e.Other = v.Text()
		}
	}
	return e
}

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/terminal"
)

const (
	// The defaults of --max-age. That of single backups suits a daily schedule.
	continuousMaxAge = time.Minute
	singleMaxAge     = 26 * time.Hour
	// snapshotTime is how long the alert allows for fetching the snapshots.
	snapshotTime = time.Hour

	readTime  = 8 * time.Second // less than Prometheus's default timeout
	cacheTime = time.Second     // so that a flood of requests does not reach the archive
)

func metricsCommand(o archive.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "metrics [flags] DEST",
		Short: "Report the age of the last restorable time to Prometheus",
		Long: `Print Prometheus metrics about the last time that DEST can restore, or serve them at
/metrics. They come from the manifests in DEST, so they also show that a backup has
stopped or was never started. No private key is needed.`,
		Example: `  skein backup metrics /var/backups/skein
  skein backup metrics --listen 127.0.0.1:9122 --max-age 2h s3://backups/sessions`,
		Args:              cmdline.Args(1, 1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	o.EndpointFlag(cmd.Flags())
	listen := cmd.Flags().String("listen", "", "keep running, and serve the metrics over HTTP at this `address`")
	maxAge := cmd.Flags().String("max-age", "0", "let the alert fire when the last restorable time is older than this `period`; 0 means 1m for a continuous backup, and otherwise 26h")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		e := &exporter{out: terminal.NewProgress(cmd.ErrOrStderr())}
		if e.maxAge, err = archive.ParsePeriod(*maxAge); err != nil {
			return err
		}
		if e.watcher.Archive, err = archive.Open(args[0], o); err != nil {
			return err
		}
		if *listen != "" {
			return e.serve(cmd.Context(), *listen)
		}
		text, err := e.collectAll(cmd.Context())
		_, writeErr := io.WriteString(cmd.OutOrStdout(), text)
		return cmp.Or(err, writeErr)
	}
	return cmd
}

// exporter turns the state of an archive into metrics.
type exporter struct {
	maxAge time.Duration
	out    *terminal.Progress

	mu      sync.Mutex
	watcher archive.Watcher
	text    string
	read    time.Time
	problem string // the last that was reported
}

func (e *exporter) serve(ctx context.Context, addr string) error {
	ctx, stop := cmdline.Interruptible(ctx)
	defer stop()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		io.WriteString(w, e.cached(ctx))
	})
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 5 * time.Minute}
	context.AfterFunc(ctx, func() { server.Close() })
	e.out.Linef("Serving the metrics of %s at http://%s/metrics.", e.watcher.Archive, l.Addr())
	if err := server.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}

func (e *exporter) cached(ctx context.Context) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.read) > cacheTime {
		text, err := e.collect(ctx)
		if err != nil && err.Error() != e.problem {
			e.out.Linef("Warning: %v.", err)
		}
		e.text, e.read, e.problem = text, time.Now(), fmt.Sprint(err)
	}
	return e.text
}

// collectAll repeats collect until it has read all backups, or makes no progress.
func (e *exporter) collectAll(ctx context.Context) (string, error) {
	for {
		known := e.watcher.Known()
		text, err := e.collect(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || e.watcher.Known() <= known {
			return text, err
		}
	}
}

// collect returns metrics also with an error. They then say that nothing can be restored, unless
// the time has only been too short for the older backups.
func (e *exporter) collect(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	b, err := e.watcher.Latest(ctx)
	age, maxAge, readable, gapEnd := math.Inf(1), singleMaxAge, 1.0, archive.Time(0)
	if err != nil && b == nil {
		readable = 0
	}
	if b == nil {
		b = &archive.Backup{}
	} else {
		age = max(archive.TimeOf(time.Now()).Sub(b.To).Seconds(), 0)
	}
	if b.Continuous {
		maxAge = max(continuousMaxAge, 2*b.Interval)
	}
	snapshotAge, maxSnapshotAge := age, cmp.Or(e.maxAge, singleMaxAge)
	for _, s := range b.LastSnapshots() {
		snapshotAge = max(snapshotAge, archive.TimeOf(time.Now()).Sub(s.Time).Seconds())
	}
	if b.Continuous {
		maxSnapshotAge = 2 * cmp.Or(b.SnapshotEvery, singleMaxAge)
	}
	if len(b.Gaps) > 0 {
		gapEnd = b.Gaps[len(b.Gaps)-1].To
	}
	var text strings.Builder
	gauge := func(name, help string, value float64) {
		fmt.Fprintf(&text, "# HELP skein_backup_%[1]s %[2]s\n# TYPE skein_backup_%[1]s gauge\nskein_backup_%[1]s %[3]s\n",
			name, help, strconv.FormatFloat(math.Round(value*1000)/1000, 'f', -1, 64))
	}
	gauge("readable", "Whether the destination and its manifests could be read.", readable)
	gauge("last_restorable_timestamp_seconds", "The last time that can be restored, or 0.", b.To.Sub(0).Seconds())
	gauge("last_restorable_age_seconds", "The age of the last restorable time. It is +Inf if there is none, or if the destination cannot be read.", age)
	gauge("max_age_seconds", "The age at which the alert fires: --max-age, or else 1 minute (at least twice --idle-interval) for a continuous backup, and 26 hours for single backups.", cmp.Or(e.maxAge, maxAge).Seconds())
	gauge("snapshot_age_seconds", "The age of the oldest snapshot that the last restorable time needs, or +Inf.", snapshotAge)
	gauge("max_snapshot_age_seconds", "The age of that snapshot at which its alert fires: twice --snapshot-every, plus one hour.", (maxSnapshotAge + snapshotTime).Seconds())
	gauge("missing_files", "Files that the running backup did not find when it last looked.", float64(b.MissingFiles))
	gauge("keys", "The approximate number of keys at the last restorable time.", float64(b.Keys()[len(b.Gaps)]))
	gauge("gaps", "Gaps in the latest backup, which are periods that cannot be restored.", float64(len(b.Gaps)))
	gauge("last_gap_timestamp_seconds", "The end of the last gap, or 0.", gapEnd.Sub(0).Seconds())
	return text.String(), err
}

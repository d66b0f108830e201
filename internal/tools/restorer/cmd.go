// Package restorer implements "skein restore": it writes the keys of a backup, or of plain files,
// into a server or a cluster of any shape.
//
// It first reads and checks the whole source (package dataset), then shows its plan (package transfer), and
// only then changes the target. Every key is sent with its final value, so a restore can be repeated.
//
// Read cmd.go, check.go, steps.go, target.go, writer.go, evictions.go. A few parts of the source are written at the same time, each
// over connections of its own.
package restorer

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/cmdline"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/terminal"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// Options are the flags of "skein restore".
type Options struct {
	To, Match                            string
	Yes, Merge, Replace, ShiftTTL, Users bool
	Add, AllowPartial, RequireKeys       bool
	AssumeRoom                           bool
	// With OneDatabase, only Database is restored, under the number Into.
	OneDatabase    bool
	Database, Into int
	Fallbacks      []string
	Archive        archive.Options
}

// restore is one run of "skein restore".
type restore struct {
	Options
	out      *terminal.Progress
	target   *target
	needs    needs
	plan     *transfer.Plan
	warnings []string
	inUse    bool // the target had keys of its own, which stay
	tally    tally
	began    time.Time // when the last attempt began to write keys

	afterUnfinished bool // as in writer
}

// Command returns "skein restore".
func Command(remote archive.Remote) *cobra.Command {
	r := &Options{Archive: archive.Options{Remote: remote}}
	cmd := &cobra.Command{
		Use:   "restore [flags] SOURCE... NODE",
		Short: "Restore a backup into a server or a cluster",
		Long: `Write the keys and functions of SOURCE into a server, or into the cluster that NODE
belongs to. The cluster may have any number of shards.

SOURCE is the DEST of "skein backup", or RDB files, or an append-only folder. It is
checked completely before the target is changed. The target must be empty, unless
--add, --merge or --replace is given. A restore that fails says how to complete it.

With --database, only that database is restored and has to be empty. The target's
other databases are left alone.`,
		Example: `  skein restore /var/backups/skein :7000
  skein restore --to 2026-03-01T12:30:00Z --match 'user:*' --merge s3://backups/sessions :7000
  skein restore --to "10m ago" --database 1 --into 5 /var/backups/skein :7000
  skein restore shard1.rdb shard2.rdb :7000`,
		Args:              cmdline.Args(2, -1),
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault),
	}
	fs := cmd.Flags()
	login := cmdline.LoginFlags(fs)
	r.Archive.ReadFlags(fs)
	fs.StringVar(&r.To, "to", "", "restore the data as it was just before this `time` (default: the last restorable time)")
	fs.StringVar(&r.Match, "match", "", "restore only keys that match this glob `pattern`, and no functions")
	fs.BoolVar(&r.Yes, "yes", false, "do not ask")
	fs.IntVar(&r.Database, "database", 0, "restore only the database with this `number` (default: the one in NODE's URL, or all)")
	fs.IntVar(&r.Into, "into", 0, "with --database, restore into the database with this `number` (default: the one in NODE's URL, or the same number)")
	fs.BoolVar(&r.Add, "add", false, "restore only what the target lacks; overwrite and delete nothing")
	fs.BoolVar(&r.Merge, "merge", false, "overwrite the target's keys and function libraries of the same names, and keep the others")
	fs.BoolVar(&r.Replace, "replace", false, "first delete the target's keys and functions; with --match, only the matching keys")
	fs.BoolVar(&r.ShiftTTL, "shift-ttl", false, "give keys the remaining TTL that they had at the restored time, instead of their original expiry times")
	fs.BoolVar(&r.Users, "users", false, "also restore the ACL users")
	fs.BoolVar(&r.AllowPartial, "allow-partial", false, "go ahead although something would be missing: a shard, the latest writes to moving slots, a part of a transaction, script or flush, an index, a compaction rule or the data of a module")
	fs.BoolVar(&r.RequireKeys, "require-keys", false, "fail, and change nothing, if there is no key to restore")
	fs.BoolVar(&r.AssumeRoom, "assume-room", false, "go ahead although the data is estimated not to fit into the memory of the target")
	cmdline.FallbackFlag(fs, &r.Fallbacks)
	cmd.MarkFlagsMutuallyExclusive("add", "merge", "replace")
	cmd.MarkFlagsMutuallyExclusive("add", "users")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		l, node, err := login(args[len(args)-1])
		if err != nil {
			return err
		}
		for _, name := range []string{"to", "match"} { // an unset shell variable must not widen the restore
			if f := fs.Lookup(name); f.Changed && f.Value.String() == "" {
				return fmt.Errorf("--%s is empty", name)
			}
		}
		if !fs.Changed("database") {
			r.Database = node.DB
		}
		switch r.OneDatabase = fs.Changed("database") || node.HasDB; {
		case r.Database < 0 || r.Into < 0:
			return errors.New("the number of a database cannot be negative")
		case fs.Changed("into") && (!fs.Changed("database") || node.HasDB && node.DB != r.Into):
			return errors.New("--into needs --database, and must agree with a database in the URL")
		case node.HasDB:
			r.Into = node.DB
		case !fs.Changed("into"):
			r.Into = r.Database
		}
		ctx, stop := cmdline.Interruptible(cmd.Context())
		defer stop()
		return Run(ctx, *r, args[:len(args)-1], l, node.Addr, cmd.InOrStdin(), cmd.OutOrStdout())
	}
	return cmd
}

// Run restores the sources into the server or the cluster at addr. It reads the confirmation from in.
func Run(ctx context.Context, o Options, sources []string, login client.Login, addr string, in io.Reader, out io.Writer) (err error) {
	r := &restore{Options: o, out: terminal.NewProgress(out)}
	r.tally.deleted, r.tally.evicted = map[int]int64{}, map[int]int64{}
	defer r.out.Done()
	if len(o.Fallbacks) > 0 {
		if _, err := login.Nodes(ctx, addr); err != nil && !client.Refused(err) {
			if other, _ := cmdline.FirstMember(ctx, login, o.Fallbacks); other != "" {
				r.out.Linef("Warning: %v. Using %s.", err, other)
				addr = other
			}
		}
	}
	if r.target, err = r.openTarget(ctx, login, addr); err != nil {
		return err
	}
	return r.run(ctx, sources, in)
}

func (r *restore) run(ctx context.Context, paths []string, in io.Reader) (err error) {
	t := r.target
	m := marker{request: fmt.Sprintf("%q %q %t %t %t", paths, r.Match, r.ShiftTTL, r.Merge, r.Replace), to: r.To}
	if r.OneDatabase || r.Add {
		m.request += fmt.Sprint(r.OneDatabase, r.Database, r.Add)
	}
	if r.To != "" {
		if m.time, err = archive.ParseTime(r.To, time.Now()); err != nil {
			return err
		}
	}
	needsEmpty := !r.Merge && !r.Replace && !r.Add
	r.inUse = (r.Add || r.Merge) && t.keys > 0
	old := t.unfinished()
	resumed := old.request == m.request && (old.to == m.to || m.time != 0 && old.time == m.time)
	if resumed && (r.To != "" || needsEmpty) {
		m = old
	}
	if t.keys > 0 && !resumed && needsEmpty {
		return fmt.Errorf("the target has %s; add --merge to write over them, --replace to delete them first, or --add to keep them", terminal.Plural(t.keys, "key"))
	}
	stopped := func(err error, advice string) error {
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		return fmt.Errorf("%w\n%s", err, advice)
	}
	const unchanged = "The target was not changed"
	db := dataset.AllDatabases
	if r.OneDatabase {
		db = r.Database
	}
	src, err := dataset.OpenFor(ctx, paths, m.time, db, r.Archive)
	if err != nil {
		return stopped(err, unchanged)
	}
	defer src.Close()
	m.time = cmp.Or(src.Time, m.time)
	users, err := r.prepare(ctx, src, old.loans)
	if err != nil {
		if r.plan != nil {
			(&transfer.Plan{Conflicts: r.plan.Conflicts}).Print(r.out)
		}
		return stopped(err, unchanged)
	}
	r.show(src, resumed)
	if err := r.checkEmptySource(); err != nil {
		return stopped(err, unchanged)
	}
	if !r.Yes && !r.confirm(ctx, in) {
		return errors.New("nothing was changed; add --yes to restore without being asked")
	}
	if !r.Yes {
		if err := r.renewPlan(old.loans); err != nil {
			return stopped(err, unchanged)
		}
	}
	if err := r.plan.SetPolicies(r.out); err != nil {
		return stopped(err, "The keys of the target were not changed")
	}
	err = r.carryOut(ctx, src, &m)
	if err == nil {
		err = r.finish(ctx, users)
	}
	r.out.Done()
	r.tally.printDatabases(r.out)
	if err != nil {
		var flags []string
		if needsEmpty && ctx.Err() == nil && r.target.unfinished() != m { // the target may have evicted or lost it
			flags = append(flags, "--merge")
		}
		if m.time != 0 {
			flags = append(flags, "--to", m.time.String())
		}
		advice := "The restore is incomplete. To complete it, run the command again"
		if len(flags) > 0 {
			advice += " with " + strings.Join(flags, " ")
		}
		return stopped(err, advice)
	}
	r.out.Linef("Restored %s. %d more had expired.", terminal.Plural(sum(r.tally.sent)-sum(r.tally.kept), "key"), r.tally.expired.Load())
	if r.Add {
		r.out.Linef("Kept %s that the target already had.", terminal.Plural(sum(r.tally.kept), "key"))
	}
	return nil
}

// prepare reads the whole source, and checks that the target can take it.
func (r *restore) prepare(ctx context.Context, src *dataset.Source, loans string) (users []byte, err error) {
	if lack := cmp.Or(src.Partial, src.Behind); lack != nil && !r.AllowPartial {
		return nil, fmt.Errorf("%w\nChoose another time with --to, or add --allow-partial", lack)
	} else if src.Partial != nil {
		r.warn(src.Partial.Error())
	}
	if r.Users && src.Users == nil {
		return nil, errors.New("the source has no users; save them with skein backup --users")
	} else if r.Users {
		if users, err = src.Users(ctx); err != nil {
			return nil, err
		}
	}
	r.out.Linef("Checking %s.", src.Name)
	n := &r.needs
	n.samples, n.parts, n.crossRules, n.Functions = map[format]sample{}, map[partDB]partSize{}, map[int]crossRules{}, map[string]string{}
	n.drafts = map[dbKey]bool{}
	if n.scale, err = r.target.Scale(); err != nil {
		return nil, err
	} else if n.scale != nil {
		defer n.scale.Close()
	}
	if !r.Replace { // also an empty target has keys if the restore starts over
		n.names = newNameSet()
	}
	now, dialect := archive.TimeOf(time.Now()), archive.DialectOf(r.target.Primaries[0].Info)
	settings := r.targetSettings(ctx, src)
	err = parallel(ctx, src.Parts, func(ctx context.Context, p *dataset.Part) error {
		if p.Dialect = cmp.Or(p.Dialect, dialect); p.Settings == nil {
			p.Settings = settings
		}
		inspect := r.selecting(func(k *dataset.Key) error { r.inspect(p, k, now); return nil })
		return p.Prepare(ctx, r.Match, func(k *dataset.Key) { inspect(k) })
	})
	if err == nil {
		err = src.CheckDisjoint(ctx)
	}
	if err != nil {
		return nil, err
	}
	r.warn(src.Warnings...)
	for _, p := range src.Parts {
		if r.warn(p.Warnings...); r.ShiftTTL && p.Time == 0 {
			return nil, fmt.Errorf("--shift-ttl: %s does not say when it was last written", p.Name)
		}
		if len(p.Losses) > 0 && r.Match == "" && !r.AllowPartial { // --match takes only keys
			return nil, fmt.Errorf("%s: %s\nTo go without that, add --allow-partial", p.Name, p.Losses[0])
		}
		r.warn(p.Losses...)
		if p.Dialect == archive.Valkey && dialect != archive.Valkey {
			r.warn("the source has the dialect valkey and the target does not, so numbers in JSON documents may be rounded")
		}
		n.countSaving(p)
		if r.Match == "" && !p.StaleFunctions {
			r.collect(p)
		}
	}
	if r.OneDatabase {
		n.Database(r.Into).Keys++ // the marker
	}
	n.Indexes, n.Cluster = n.Indexes.Visible(), src.Topology != nil
	if err := r.readDefinitions(ctx, src); err != nil {
		return nil, err
	}
	err = r.makePlan(loans)
	if r.plan == nil {
		return nil, err
	}
	err = errors.Join(err, r.check())
	if err == nil {
		err = r.checkValues()
	}
	return users, err
}

// targetSettings returns the settings for the parts that do not record their own, or nil for the defaults.
func (r *restore) targetSettings(ctx context.Context, src *dataset.Source) (settings map[string]string) {
	if !slices.ContainsFunc(src.Parts, func(p *dataset.Part) bool { return p.Settings == nil }) {
		return nil
	}
	c, err := r.target.Login.Open(ctx, r.target.Primaries[0].Addr)
	if err == nil {
		defer c.Close()
		settings, err = dataset.AskSettings(c, client.ReplyTime)
	}
	if err != nil {
		r.warn("neither the source nor the target shows its settings, so any changes are replayed with the defaults")
	}
	return settings
}

// show prints what will happen.
func (r *restore) show(src *dataset.Source, resumed bool) {
	r.out.Linef("Plan: restore up to %s into %s (%s).", terminal.Plural(r.needs.keys-r.needs.expired, "key"), r.target.seed, terminal.Plural(len(r.target.Primaries), "shard"))
	switch n := &r.needs; {
	case n.keys == 0 && r.Match != "":
		r.warn(fmt.Sprintf("no key of the source matches %q", r.Match))
	case n.keys == 0 && r.OneDatabase:
		r.warn(fmt.Sprintf("database %d of the source is empty at that time", r.Database))
	case n.keys == 0:
		r.warn("the source is empty: it has no keys at that time")
	case n.expired == n.keys:
		r.warn("all keys of the source have expired, so none is restored")
	}
	if r.needs.expired > 0 && !r.ShiftTTL {
		r.out.Linef("Left out as expired: %s. With --shift-ttl, keys get the TTL that they had at the time of the data.", terminal.Plural(r.needs.expired, "key"))
	}
	for _, p := range src.Parts {
		if src.Time == 0 && p.Time != 0 {
			r.out.Linef("From %s, as of %s.", p.Name, p.Time)
		} else if src.Time == 0 {
			r.out.Linef("From %s, which does not say when it was last written.", p.Name)
		}
	}
	if r.OneDatabase {
		r.out.Linef("Only database %d is restored, into database %d. The target's other databases are left alone.", r.Database, r.Into)
	}
	switch keys := terminal.Plural(r.target.keys, "key"); {
	case r.Replace && r.Match != "":
		r.out.Linef("Of the target's %s, those that match %q are DELETED first.", keys, r.Match)
	case r.Replace && r.OneDatabase:
		r.out.Linef("The target's %s in database %d, and any search indexes there, are DELETED first.", keys, r.Into)
	case r.Add:
		r.out.Linef("Of the target's %s, none is overwritten or deleted.", keys)
	case r.Replace:
		r.out.Linef("The target's %s and its functions are DELETED first.", keys)
		if n := r.target.Primaries[0].Info["search_number_of_indexes"]; n != "" && n != "0" {
			r.out.Linef("The target's search indexes are DELETED too.")
		}
	case r.Merge:
		r.out.Linef("Of the target's %s, those with the same names are overwritten.", keys)
	}
	if resumed {
		r.out.Linef("This completes an interrupted restore.")
	}
	if r.whole() && !r.inUse && !r.Users {
		r.out.Linef("%s", usersLeftBehind(src))
	}
	if r.Users {
		r.out.Linef("Users with the same names are overwritten, including their passwords.")
		r.out.Linef("To keep them after a restart, run ACL SAVE or CONFIG REWRITE on each node afterwards.")
	}
	r.plan.Print(r.out)
	for _, w := range r.warnings {
		r.out.Linef("Warning: %s.", w)
	}
}

// usersLeftBehind returns the plan's line for a restore without --users.
func usersLeftBehind(src *dataset.Source) string {
	if src.Users != nil {
		return "The backup's ACL users are not restored. To restore them, add --users."
	}
	return "No ACL users are restored, because only skein backup --users saves them. Create those that the target lacks."
}

func (r *restore) confirm(ctx context.Context, in io.Reader) bool {
	io.WriteString(r.out, "Continue? [y/N] ")
	answer := make(chan string, 1)
	go func() { // after an interruption it ends with the process
		line, _ := bufio.NewReader(in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case text := <-answer:
		return text == "y" || text == "yes"
	case <-ctx.Done():
		return false
	}
}

// maxParallel bounds the memory of a restore, whatever the number of shards.
const maxParallel = 4

// parallel calls do for all parts, and returns the first error.
func parallel(ctx context.Context, parts []*dataset.Part, do func(context.Context, *dataset.Part) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var wg sync.WaitGroup
	turns := make(chan struct{}, maxParallel)
	for _, p := range parts {
		turns <- struct{}{}
		wg.Go(func() {
			ctx, hangUp := context.WithCancel(ctx)
			defer hangUp()
			if err := do(ctx, p); err != nil {
				fail(err)
			}
			<-turns
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

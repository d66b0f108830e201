package devcluster

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/config"
)

// markerFile identifies a directory in which "skein up" runs a node.
const markerFile = ".skein-up"

// nodeFiles matches the paths, relative to its directory, of everything that a Skein or Redis node
// with the given configuration, or the default one, writes.
func nodeFiles(cfg *config.Config) *regexp.Regexp {
	const (
		temp        = `(\.spare|(\.sync)?\.tmp\d*|\.tmp-\d+-\d+)?`
		definitions = `\.definitions(\.log|\.lines|\.former|\.damaged|\.deleted\.[0-9a-f]+)?`
		rewrite     = `temp-rewriteaof-(bg|bg-\d+|\d+)\.aof\d*`
	)
	patterns := []string{`(node|output)\.log`, `nodes\.conf(\.shared|\.synced|\.newer|\.databases|` + definitions + `)?` + temp, `temp-(repl|repl-\d+|\d+|\d+\.\d+)\.rdb`, rewrite}
	for _, c := range []*config.Config{config.New(), cfg} {
		dir, aof := regexp.QuoteMeta(c.AppendDirname.Get()), regexp.QuoteMeta(c.AppendFilename.Get())
		patterns = append(patterns, regexp.QuoteMeta(c.DBFilename.Get())+`(\.stamp|\.accepted|\.aside(\.json|\.new)?)?`+temp, aof+`(\.lock|\.aside\.json)`+temp,
			dir+`(\.aside)?`, dir+`/`+rewrite,
			dir+`(\.aside)?/`+aof+`(\.lock|\.manifest|\.unused|\.\d+\.(base\.rdb|base\.aof|incr\.aof))?(\.tmp\d*|\.cut-[\d.]+)?`, dir+`/temp-`+aof+`\.(manifest\d*|incr)`)
	}
	return regexp.MustCompile(`^(` + strings.Join(patterns, "|") + `)$`)
}

// filesIn splits what dir holds into the paths that a node writes and all others. A directory of
// the node follows its files, and is left out if it holds others.
func (c *Cluster) filesIn(dir, sub string) (ours, others []string, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, sub))
	for _, e := range entries {
		switch name := path.Join(sub, e.Name()); {
		case name == markerFile:
		case !c.files.MatchString(name):
			others = append(others, name)
		case !e.IsDir():
			ours = append(ours, name)
		default:
			files, foreign, err := c.filesIn(dir, name)
			if err != nil {
				return nil, nil, err
			}
			if ours, others = append(ours, files...), append(others, foreign...); len(foreign) == 0 {
				ours = append(ours, name)
			}
		}
	}
	return ours, others, err
}

// isNodeDir reports whether "skein up" has run a node in dir. Releases that wrote no marker
// are recognized by the three files that they left for every node.
func isNodeDir(dir string) bool {
	has := func(name string) bool {
		info, err := os.Lstat(filepath.Join(dir, name))
		return err == nil && info.Mode().IsRegular()
	}
	return has(markerFile) || has("output.log") && has("node.log") && has("nodes.conf")
}

// checkDir returns an error if a node in dir would overwrite the files of another server.
func (c *Cluster) checkDir(dir string) error {
	if isNodeDir(dir) {
		return nil
	}
	found, _, err := c.filesIn(dir, "")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("up: %w", err)
	}
	if len(found) > 0 {
		return fmt.Errorf("up: %s was not created by skein up, and a node would overwrite it; choose another --dir or --port", filepath.Join(dir, found[0]))
	}
	return nil
}

// checkPorts returns an error if the cluster in Dir was formed on other ports. Its nodes would
// not be found, and new ones would never become a cluster.
func (c *Cluster) checkPorts() error {
	if !slices.ContainsFunc(c.nodes, func(n *node) bool { return !hasClusterState(n.dir) }) {
		return nil
	}
	entries, err := os.ReadDir(c.opts.Dir)
	if err != nil {
		return fmt.Errorf("up: %w", err)
	}
	var ports []int
	for _, e := range entries {
		dir := filepath.Join(c.opts.Dir, e.Name())
		if port, err := strconv.Atoi(e.Name()); err == nil && isNodeDir(dir) && hasClusterState(dir) {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	if n := len(c.nodes); len(ports) >= n && ports[n-1] == ports[0]+n-1 {
		return fmt.Errorf("up: the cluster in %s was created with --port %d: use that port, another --dir, or --fresh to delete it", c.opts.Dir, ports[0])
	}
	missing := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return !hasClusterState(n.dir) })]
	return fmt.Errorf("up: the cluster in %s has no node on port %d: use the same --port as before, another --dir, or --fresh to delete the cluster", c.opts.Dir, missing.port)
}

func hasClusterState(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "nodes.conf"))
	return err == nil
}

// markDir creates a node's directory with its marker, which lists the defaults of this run.
func (c *Cluster) markDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	text := "skein up --fresh deletes the data and logs of the node in this directory.\n"
	for _, d := range c.defaults {
		text += d.String() + "\n"
	}

	marker := filepath.Join(dir, markerFile)
	if old, _ := os.ReadFile(marker); string(old) == text { // an interrupted write would lose the defaults
		return nil
	}
	return os.WriteFile(marker, []byte(text), 0o644)
}

// forget deletes the data and logs of the nodes that ran in Dir, and their directories unless
// other files remain there. It deletes nothing while one of those nodes may be running.
func (c *Cluster) forget() error {
	entries, err := os.ReadDir(c.opts.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("up: %w", err)
	}
	if _, err := c.formed(); err != nil { // the file is somebody else's
		return err
	}
	var dirs []string
	for _, e := range entries {
		dir := filepath.Join(c.opts.Dir, e.Name())
		port, err := strconv.ParseUint(e.Name(), 10, 16)
		if err != nil || !e.IsDir() || !isNodeDir(dir) {
			continue
		}
		if err := portFree(c.host, int(port)); err != nil {
			return fmt.Errorf("up: the node in %s may still be running, so nothing was deleted: %w", dir, err)
		}
		dirs = append(dirs, dir)
	}
	for _, dir := range dirs {
		if err := c.clearDir(dir); err != nil {
			return fmt.Errorf("up: %w", err)
		}
	}
	if err := os.Remove(filepath.Join(c.opts.Dir, formedFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("up: %w", err)
	}
	return nil
}

func (c *Cluster) clearDir(dir string) error {
	ours, others, err := c.filesIn(dir, "")
	if err != nil {
		return err
	}
	for _, name := range append(ours, markerFile) {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if len(others) > 0 {
		c.out.Linef("kept in %s, because they are not a node's data or logs: %s", dir, strings.Join(others, ", "))
		return nil
	}
	return os.Remove(dir)
}

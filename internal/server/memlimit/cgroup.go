package memlimit

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
)

// cgroup reads the memory limit of this process's control groups, of version 1 or 2.
type cgroup struct {
	kernel kernelFiles
	member string   // the text of /proc/self/cgroup for which files was made
	files  []string // those that may hold a limit
}

// limit returns the lowest limit of the process's groups and of those above them, 0 if there is none.
// memory.high counts as a limit, because above it the kernel slows the process down to a crawl.
func (g *cgroup) limit() (least int64, err error) {
	member, err := g.read("proc/self/cgroup")
	if err != nil {
		return 0, err
	}
	if member != g.member {
		mounts, err := g.read("proc/self/mountinfo")
		if err != nil {
			return 0, err
		}
		g.member, g.files = member, limitFiles(member, mounts)
		g.kernel.close()
	}
	for _, file := range g.files {
		text, err := g.read(file)
		if err != nil {
			return 0, err
		}
		if text == absent || text == "max" {
			continue
		}
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, &fs.PathError{Op: "parse", Path: "/" + file, Err: err}
		}
		if n < 1<<60 { // version 1 has a number near the largest for no limit
			least = lowerLimit(least, n)
		}
	}
	return least, nil
}

// absent is what read returns for a file that does not exist.
const absent = "-"

func (g *cgroup) read(path string) (string, error) {
	text, err := g.kernel.read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return absent, nil
	}
	return text, err
}

// limitFiles returns the files that may hold a limit, given /proc/self/cgroup and /proc/self/mountinfo.
func limitFiles(member, mounts string) []string {
	return groupFiles(member, mounts, "memory", []string{"memory.limit_in_bytes"}, []string{"memory.max", "memory.high"})
}

// groupFiles returns the paths of a controller's files, which have other names in versions 1 and 2, in the process's
// groups and those above them.
func groupFiles(member, mounts, wanted string, v1, v2 []string) (files []string) {
	// Lines are "4:memory:/a/b" in version 1, "0::/a/b" in version 2.
	groups := map[string]string{}
	for line := range strings.Lines(member) {
		if f := strings.SplitN(strings.TrimSpace(line), ":", 3); len(f) == 3 {
			for _, name := range strings.Split(f[1], ",") {
				groups[name] = f[2]
			}
		}
	}
	// Lines are like "36 32 0:33 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory".
	for line := range strings.Lines(mounts) {
		left, right, _ := strings.Cut(line, " - ")
		mount, kind := strings.Fields(left), strings.Fields(right)
		if len(mount) < 5 || len(kind) < 3 {
			continue
		}
		controller, names := "", v2
		switch {
		case kind[0] == "cgroup" && strings.Contains(","+kind[2]+",", ","+wanted+","):
			controller, names = wanted, v1
		case kind[0] != "cgroup2":
			continue
		}
		group, known := groups[controller]
		if !known {
			continue
		}
		// A container sees its own group as the top, or the path that it has outside.
		group, below := strings.CutPrefix(group+"/", strings.TrimSuffix(mount[3], "/")+"/")
		if !below {
			group = ""
		}
		for dir := filepath.Clean("/" + group); ; dir = filepath.Dir(dir) {
			for _, name := range names {
				files = append(files, filepath.Join(mount[4], dir, name)[1:])
			}
			if dir == "/" {
				break
			}
		}
	}
	return files
}

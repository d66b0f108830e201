package guides

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sourceFiles lists the files of the repository, without what builds and package managers leave.
func sourceFiles(t *testing.T) []string {
	var files []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "node_modules", ".venv", "target", "skein-data", "testdata"}, d.Name()):
			return filepath.SkipDir
		case d.Type().IsRegular():
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// checkTarget reports an error unless the file exists and has the anchor, if one is given.
func checkTarget(path, fragment string) error {
	if _, err := os.Stat(path); err != nil || fragment == "" || filepath.Ext(path) != ".md" {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	seen := map[string]int{}
	for _, e := range parseMarkdown(string(text)) {
		if level, title := e.heading(); level > 0 {
			name := anchor(title)
			if n := seen[name]; fragment == name || n > 0 && fragment == fmt.Sprintf("%s-%d", name, n) {
				return nil
			}
			seen[name]++
		}
	}
	return fmt.Errorf("%s has no heading #%s", path, fragment)
}

var (
	codeSpan = regexp.MustCompile("`[^`]*`")
	link     = regexp.MustCompile(`(?:\]\(|^\[[^\]]+\]: )([^)\s]+)`)
	docsPath = regexp.MustCompile(`(docs/[\w/-]+\.(?:md|png|svg))(?:#([\w-]+))?`)
)

func TestLinks(t *testing.T) {
	t.Parallel()
	for _, path := range sourceFiles(t) {
		if filepath.Ext(path) != ".md" {
			continue
		}
		for _, e := range parseMarkdown(readFile(t, path)) {
			if e.fenced {
				continue
			}
			for _, m := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(e.text, ""), -1) {
				if strings.Contains(m[1], ":") { // a URL
					continue
				}
				file, fragment, _ := strings.Cut(m[1], "#")
				target := path
				if file != "" {
					target = filepath.Join(filepath.Dir(path), file)
				}
				if err := checkTarget(target, fragment); err != nil {
					t.Errorf("%s:%d: %v", path, e.line, err)
				}
			}
		}
	}
}

// Comments, messages, scripts and deployment files name pages by their path from the root.
func TestPagesNamedInSource(t *testing.T) {
	t.Parallel()
	for _, path := range sourceFiles(t) {
		for _, m := range docsPath.FindAllStringSubmatch(readFile(t, path), -1) {
			if err := checkTarget(filepath.Join(root, m[1]), m[2]); err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	t.Parallel()
	readme := readFile(t, root+"/docs/README.md")
	for _, path := range sourceFiles(t) {
		page := strings.TrimPrefix(path, root+"/")
		if strings.HasPrefix(page, "docs/") && page != "docs/README.md" && filepath.Ext(page) == ".md" && !strings.Contains(readme, "("+strings.TrimPrefix(page, "docs/")+")") {
			t.Errorf("docs/README.md has no link to %s", page)
		}
	}
}

var (
	runbook   = regexp.MustCompile(`runbook: ([^#\s]+)`)
	alertName = regexp.MustCompile("`(\\w+)`")
)

// The page that an alert links to names the alert, and no table of alerts has a row for any other.
func TestEveryAlertHasARunbook(t *testing.T) {
	t.Parallel()
	rules := strings.Split(readFile(t, root+"/deploy/alerts.yml")+readFile(t, root+"/deploy/chart/files/release-alerts.yml"), "- alert: ")[1:]
	if len(rules) == 0 {
		t.Fatal("there are no alerts")
	}
	pageOf := map[string]string{}
	for _, rule := range rules {
		name, _, _ := strings.Cut(rule, "\n")
		m := runbook.FindStringSubmatch(rule)
		if m == nil {
			t.Errorf("alert %s has no runbook", name)
			continue
		}
		pageOf[name] = filepath.Join(root, m[1])
		if !strings.Contains(readFile(t, pageOf[name]), "`"+name+"`") {
			t.Errorf("alert %s links to %s, which does not name it", name, m[1])
		}
	}

	for _, path := range sourceFiles(t) {
		if filepath.Ext(path) != ".md" {
			continue
		}
		_, table, _ := strings.Cut(readFile(t, path), "\n| Alert |")
		table, _, _ = strings.Cut(table, "\n\n")
		for row := range strings.Lines(table) {
			firstCell, _, _ := strings.Cut(row, " | ")
			for _, m := range alertName.FindAllStringSubmatch(firstCell, -1) {
				if pageOf[m[1]] != path {
					t.Errorf("%s has a row for %s, but no such alert links to that page", path, m[1])
				}
			}
		}
	}
}

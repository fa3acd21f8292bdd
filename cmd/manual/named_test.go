package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// top is the top of the repository.
const top = "../.."

var (
	makeCommand = regexp.MustCompile("(?:`|(?m:^)    )make((?: [a-z][a-z0-9-]*)+)")
	makeTarget  = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):`)
	testName    = regexp.MustCompile(`\b(?:Test|Benchmark)[A-Z]\w*`)
	testFunc    = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)\(`)
	goTest      = regexp.MustCompile("go test [^`\n]+")
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor = regexp.MustCompile(`[^\w -]`)
)

// TestPagesNameWhatExists looks for each make target, test and benchmark that a page names.
// They take too long to be typed, and go test passes when its pattern matches nothing.
func TestPagesNameWhatExists(t *testing.T) {
	targets := captured(makeTarget, read(t, filepath.Join(top, "Makefile")))
	everywhere := testsIn(t, "./...")
	for _, file := range documents() {
		text := read(t, file)
		for _, target := range strings.Fields(strings.Join(captured(makeCommand, text), " ")) {
			if !slices.Contains(targets, target) {
				t.Errorf("%s: the Makefile has no target %s", file, target)
			}
		}
		for _, name := range testName.FindAllString(text, -1) {
			if !slices.Contains(everywhere, name) {
				t.Errorf("%s: there is no %s", file, name)
			}
		}
		for _, command := range goTest.FindAllString(text, -1) {
			if pattern := unmatched(t, strings.Fields(command)); pattern != "" {
				t.Errorf("%s: %s: nothing there matches %s", file, command, pattern)
			}
		}
	}
}

// unmatched is the pattern of a go test command that selects nothing in the command's package.
func unmatched(t *testing.T, words []string) string {
	var tests []string
	for _, word := range words {
		if strings.HasPrefix(word, "./") {
			tests = append(tests, testsIn(t, word)...)
		}
	}
	for i, flag := range words[:len(words)-1] {
		kind := map[string]string{"-run": "Test", "-bench": "Benchmark"}[flag]
		pattern, _, _ := strings.Cut(strings.Trim(words[i+1], "'"), "/")
		if kind == "" || pattern == "^$" {
			continue
		}
		selects := regexp.MustCompile(pattern)
		if !slices.ContainsFunc(tests, func(name string) bool { return strings.HasPrefix(name, kind) && selects.MatchString(name) }) {
			return pattern
		}
	}
	return ""
}

// testsIn lists the tests and benchmarks of packages, such as ./engine or ./unit/...
func testsIn(t *testing.T, packages string) []string {
	dir, below := strings.CutSuffix(packages, "...")
	dir = filepath.Join(top, dir)
	var names []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != dir && (!below || d.Name() == "bin" || d.Name() == ".git"):
			return fs.SkipDir
		case strings.HasSuffix(path, "_test.go"):
			names = append(names, captured(testFunc, read(t, path))...)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return names
}

// TestLinksLeadSomewhere follows each link to a file of the repository, and to a heading in it.
func TestLinksLeadSomewhere(t *testing.T) {
	for _, file := range documents() {
		for _, l := range link().FindAllStringSubmatch(read(t, file), -1) {
			if strings.Contains(l[2], "://") {
				continue
			}
			to, anchor, _ := strings.Cut(l[2], "#")
			path := file
			if to != "" {
				path = filepath.Join(filepath.Dir(file), to)
			}
			if _, err := os.Stat(path); err != nil {
				t.Errorf("%s: %v", file, err)
			} else if anchor != "" && !slices.Contains(anchors(read(t, path)), anchor) {
				t.Errorf("%s: %s has no heading for #%s", file, path, anchor)
			}
		}
	}
}

// anchors are the names by which links lead to the headings of a text.
func anchors(text string) []string {
	var all []string
	for _, h := range captured(heading, text) {
		all = append(all, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(h), ""), " ", "-"))
	}
	return all
}

// documents are the files of the README and of all pages.
func documents() []string {
	files := []string{filepath.Join(top, "README.md")}
	for _, name := range topicsOf(allParts()) {
		files = append(files, "pages/"+Path(name))
	}
	return files
}

// captured is the first group of each match.
func captured(pattern *regexp.Regexp, text string) []string {
	var all []string
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

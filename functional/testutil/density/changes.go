package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// span is a range of line numbers, with both ends.
type span struct{ first, last int }

func (s span) overlaps(other span) bool { return s.first <= other.last && other.first <= s.last }

// change is how a file differs from the base commit.
type change struct {
	oldPath string // empty: the file is new
	hunks   []hunk
}

// hunk is some lines of a file, and the lines of the base commit that they replace.
type hunk struct{ added, removed span }

// changedLines returns the lines of Go below dir that the commit base lacks, by file.
func changedLines(dir, base string) (map[string]change, error) {
	scratch, err := os.MkdirTemp("", "density")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(scratch)
	// git finds renames only among the files of its index. A temporary index can take the
	// untracked files too, and leaves the user's own as it is.
	tree := workTree{dir: dir, index: filepath.Join(scratch, "index")}
	if _, err := tree.git("rev-parse", "--git-dir"); err != nil {
		return nil, fmt.Errorf("find the changed lines: %w; run this check in a git clone", err)
	}
	if _, err := tree.git("read-tree", "--end-of-options", base); err != nil {
		return nil, fmt.Errorf("read commit %s: %w; if this clone is shallow: git fetch --unshallow", base, err)
	}
	if _, err := tree.git("add", "--intent-to-add", "--", "*.go"); err != nil {
		return nil, err
	}
	// Unlike git diff, diff-index ignores the user's settings for colours, prefixes and tools.
	patch, err := tree.git("diff-index", "--unified=0", "--find-renames", "-l0", "--relative", base, "--", "*.go")
	if err != nil {
		return nil, err
	}
	return readPatch(patch), nil
}

type workTree struct{ dir, index string }

func (t workTree) git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir = t.dir
	if t.index != "" {
		cmd.Env = append(cmd.Environ(), "GIT_INDEX_FILE="+t.index)
	}
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %s", args[0], cmp.Or(strings.TrimSpace(stderr.String()), err.Error()))
	}
	return string(out), nil
}

var hunkHeader = regexp.MustCompile(`^@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@`)

// readPatch reads a patch that has no lines of context.
func readPatch(patch string) map[string]change {
	changes := map[string]change{}
	var oldPath, path string
	inHeader := false // in a hunk, "+++ " would be a line of the file
	for line := range strings.Lines(patch) {
		switch numbers := hunkHeader.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "diff "):
			inHeader = true
		case inHeader && strings.HasPrefix(line, "--- "):
			oldPath = pathIn(line)
		case inHeader && strings.HasPrefix(line, "+++ "):
			path = pathIn(line)
			inHeader = false
		case numbers != nil && numbers[4] != "0":
			h := hunk{added: spanOf(numbers[3], numbers[4]), removed: spanOf(numbers[1], numbers[2])}
			changes[path] = change{oldPath: oldPath, hunks: append(changes[path].hunks, h)}
		}
	}
	return changes
}

// pathIn returns the path in a header such as "+++ b/main.go"; empty for /dev/null.
func pathIn(header string) string {
	path := strings.TrimSpace(header[len("+++ "):])
	if unquoted, err := strconv.Unquote(path); err == nil {
		path = unquoted
	}
	if path == "/dev/null" {
		return ""
	}
	return path[len("b/"):]
}

// spanOf reads the digits of a hunk's header. A span of no lines overlaps nothing.
func spanOf(firstText, countText string) span {
	first, _ := strconv.Atoi(firstText)
	count, _ := strconv.Atoi(cmp.Or(countText, "1"))
	if count == 0 {
		return span{}
	}
	return span{first, first + count - 1}
}

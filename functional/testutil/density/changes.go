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

// changedLines returns the lines of Go below dir that the commit base lacks, by file.
func changedLines(dir, base string) (map[string][]span, error) {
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
	return addedLines(patch), nil
}

type workTree struct{ dir, index string }

func (t workTree) git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir = t.dir
	cmd.Env = append(cmd.Environ(), "GIT_INDEX_FILE="+t.index)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %s", args[0], cmp.Or(strings.TrimSpace(stderr.String()), err.Error()))
	}
	return string(out), nil
}

var hunkHeader = regexp.MustCompile(`^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// addedLines reads a patch that has no lines of context.
func addedLines(patch string) map[string][]span {
	added := map[string][]span{}
	path := ""
	inHeader := false // in a hunk, "+++ " would be a line of the file
	for line := range strings.Lines(patch) {
		switch hunk := hunkHeader.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "diff "):
			inHeader = true
		case inHeader && strings.HasPrefix(line, "+++ "):
			path = strings.TrimSpace(line[len("+++ "):])
			if unquoted, err := strconv.Unquote(path); err == nil {
				path = unquoted
			}
			path = strings.TrimPrefix(path, "b/")
			inHeader = false
		case hunk != nil && hunk[2] != "0":
			first, _ := strconv.Atoi(hunk[1]) // the pattern has matched digits
			count, _ := strconv.Atoi(cmp.Or(hunk[2], "1"))
			added[path] = append(added[path], span{first, first + count - 1})
		}
	}
	return added
}

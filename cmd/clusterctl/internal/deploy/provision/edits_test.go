package provision

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/volume/edits"
)

// datedTree makes files from NAME=CONTENT@HOUR. A name without = only gets its time.
func datedTree(t *testing.T, files string) string {
	dir := t.TempDir()
	for file := range strings.FieldsSeq(files) {
		file, hour, _ := strings.Cut(file, "@")
		name, content, isFile := strings.Cut(file, "=")
		if name = filepath.Join(dir, name); isFile {
			must(t, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(content), 0o644))
		}
		n, err := strconv.ParseInt(hour, 10, 64)
		must(t, err, os.Chtimes(name, time.Time{}, time.Unix(n*3600, 0)))
	}
	return dir
}

func editsOf(t *testing.T, s compose.Seed, volume string) string {
	compare := func(q edits.Query) (edits.Answer, error) { return edits.Compare(volume, q) }
	certain, possible := findEdits(t.Context(), compose.Sent{Seed: s}, compare)
	return strings.Join(append(certain, possible...), "\n")
}

func TestEditsThatAVolumeLacks(t *testing.T) {
	for _, c := range []struct{ name, here, there, only, want string }{
		{"nothing has changed", "a=x@1", "a=x@1", "", ""},
		{"an edit of the same size", "a=y@2 b=x@1", "a=x@1 b=x@1", "", "a"},
		{"a file that was empty", "a=y@2 b=x@2", "a=@1 .@1", "a", "a"},
		{"a new file in a new directory", "d/e/a=x@2", ".@1", "", "d/e/a"},
		{"a fresh checkout", "a=x@2", "a=x@1", "", ""},
		{"the service has written", "a=x@1", "a=yy@2 b=x@2", "", ""},
		{"or deleted", "d/a=x@1", "d/b=x@1 d@2 .@1", "", ""},
		{"files that never travel", ".env=x@2 .git/a=x@2", ".@1", "", ""},
	} {
		got := editsOf(t, compose.Seed{Dir: datedTree(t, c.here), Only: c.only, Except: []string{".env"}},
			datedTree(t, c.there))
		if _, names, _ := strings.Cut(got, "get: "); strings.TrimSuffix(names, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestComparisonStaysInsideTheVolume(t *testing.T) {
	volume, outside := t.TempDir(), datedTree(t, "a=x@1")
	must(t, os.Symlink(outside, filepath.Join(volume, "d")), os.Symlink(filepath.Join(outside, "a"), filepath.Join(volume, "link")))
	for _, name := range []string{"d/a", "link", outside + "/a", "../" + filepath.Base(outside) + "/a"} {
		answer, err := edits.Compare(volume, edits.Query{Files: []edits.File{{Name: name, Bytes: 1, Modified: 1 << 62}}})
		if err != nil || len(answer.Older) != 1 || answer.Older[0].SHA256 != "" {
			t.Errorf("%s: got %v, %v", name, answer, err)
		}
	}
}

func TestIncompleteComparisonIsReported(t *testing.T) {
	var files strings.Builder
	for i := range edits.FilesMax + 1 {
		fmt.Fprintf(&files, "%d=@1 ", i)
	}
	s := compose.Sent{Seed: compose.Seed{Dir: datedTree(t, files.String())}}
	if got := editsOf(t, s.Seed, s.Dir); !strings.Contains(got, "only its first 2000 files") {
		t.Errorf("with many files: %q", got)
	}
	_, got := findEdits(t.Context(), s, func(edits.Query) (edits.Answer, error) { return edits.Answer{}, errors.New("m2 is dead") })
	if !strings.Contains(fmt.Sprint(got), "m2 is dead") {
		t.Errorf("without an answer: %q", got)
	}
}

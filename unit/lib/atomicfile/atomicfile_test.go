package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
)

func TestWritersReplaceAFileAndLeaveNoOther(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o027))
	for _, row := range []struct {
		name  string
		write func(name string, data []byte) error
		mode  fs.FileMode
	}{
		{"Write obeys the umask", func(name string, data []byte) error { return Write(name, data, 0o644) }, 0o640},
		{"WritePublic ignores it", WritePublic, 0o644},
		{"WritePrivate", WritePrivate, 0o600},
		{"WriteSync", func(name string, data []byte) error { return WriteSync(filepath.Dir(name), name, data) }, 0o600},
	} {
		t.Run(row.name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, "file")
			for _, text := range []string{"a longer text", "short", ""} {
				if err := row.write(file, []byte(text)); err != nil {
					t.Fatal(err)
				}
				if got, err := os.ReadFile(file); err != nil || string(got) != text {
					t.Errorf("read %q, %v; want %q", got, err, text)
				}
			}
			if info, err := os.Stat(file); err != nil || info.Mode() != row.mode {
				t.Errorf("got %v, %v; want mode %v", info, err, row.mode)
			}
			if err := row.write(filepath.Join(dir, "missing/file"), nil); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("in a missing directory: %v", err)
			}
			taken := filepath.Join(dir, "directory")
			if err := os.Mkdir(taken, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := row.write(taken, nil); err == nil {
				t.Error("a directory was replaced")
			}
			if entries, err := os.ReadDir(dir); err != nil || len(entries) != 2 {
				t.Errorf("left %v, %v", entries, err)
			}
		})
	}
}

// The agent's workers write files that their units share, such as a template or a slice.
func TestGoroutinesWriteOneFileAtOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	texts := []string{"one", "another", "the third and longest"}
	var writers sync.WaitGroup
	for _, text := range texts {
		writers.Go(func() {
			for range 300 {
				writeErr := WritePublic(file, []byte(text))
				got, err := os.ReadFile(file)
				if err = errors.Join(writeErr, err); err != nil || !slices.Contains(texts, string(got)) {
					t.Errorf("the file has %q: %v", got, err)
					return
				}
			}
		})
	}
	writers.Wait()
}

package kernelwatch

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func touch(path ...string) error { return os.WriteFile(filepath.Join(path...), nil, 0o600) }

// bounded ends a wait for an event that never comes.
func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func watchCreations(t *testing.T) (*Files, string) {
	dir := t.TempDir()
	f, err := NewFiles()
	must(t, err)
	t.Cleanup(f.Close)
	must(t, f.Add(dir, unix.IN_CREATE))
	return f, dir
}

func TestNamesOfEveryLengthArriveInOrder(t *testing.T) {
	f, dir := watchCreations(t)
	var want []string
	for n := range 255 { // more than one read takes
		want = append(want, strings.Repeat("x", n+1))
		must(t, touch(dir, want[n]))
	}
	events, err := f.Next(bounded(t))
	must(t, err)
	if !slices.EqualFunc(events, want, func(e Event, name string) bool { return e.Name == name && e.Mask == unix.IN_CREATE }) {
		t.Errorf("got %v", events)
	}
}

func TestOnlyAMissingPathIsOptional(t *testing.T) {
	f, dir := watchCreations(t)
	must(t, touch(dir, "file"), f.AddIfExists(dir+"/missing", unix.IN_CREATE))
	if err := f.Add(dir+"/missing", unix.IN_CREATE); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing path: %v", err)
	}
	if err := f.AddIfExists(dir+"/file/below", unix.IN_CREATE); !errors.Is(err, unix.ENOTDIR) {
		t.Errorf("a path below a file: %v", err)
	}
}

func TestAWatcherOutlastsTheContextOfAWait(t *testing.T) {
	f, dir := watchCreations(t)
	ctx, cancel := context.WithCancel(t.Context())
	if err := f.await(ctx, func() bool { cancel(); return false }); err != context.Canceled {
		t.Fatalf("the wait ended with %v", err)
	}
	must(t, f.await(bounded(t), func() bool {
		events, err := f.Pending()
		must(t, err, touch(dir, "late")) // after the queue was found empty
		return len(events) > 0
	}))
}

func TestPollWaitsForAnyDescriptor(t *testing.T) {
	quiet, _ := watchCreations(t)
	f, dir := watchCreations(t)
	must(t, Poll(time.Millisecond, quiet.Fd(), f.Fd()))
	created := make(chan error)
	go func() { created <- touch(dir, "a") }()
	must(t, Poll(-1, quiet.Fd(), f.Fd()))
	events, err := f.Pending()
	must(t, err, <-created)
	if len(events) != 1 {
		t.Errorf("got %v", events)
	}
}

func TestDir(t *testing.T) {
	dir := t.TempDir()
	d, err := NewDir(dir, unix.IN_CLOSE_WRITE)
	must(t, err)
	defer d.Close()
	expect := func(step, want string, wantErr error) {
		t.Helper()
		names, err := d.Next(bounded(t))
		if got := strings.Join(names, " "); got != want || !errors.Is(err, wantErr) {
			t.Fatalf("%s: got %q, %v; want %q, %v", step, got, err, want, wantErr)
		}
	}
	must(t, touch(dir, "a"), touch(dir, "b"))
	expect("at first", "a b", nil)
	must(t, touch(dir, "c"), os.Rename(dir+"/c", dir+"/d"), os.Remove(dir+"/a"))
	expect("changes", "a c d", nil)

	text, err := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	limit, notNumber := strconv.Atoi(strings.TrimSpace(string(text)))
	must(t, err, notNumber)
	for range limit/4 + 1 {
		must(t, os.Rename(dir+"/b", dir+"/x"), os.Rename(dir+"/x", dir+"/b"))
	}
	must(t, os.Remove(dir+"/d"), touch(dir, "e"))
	expect("overflow", "b d e x", nil)

	must(t, os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700), touch(dir, "f"))
	expect("a new directory", "b e f", nil)
	must(t, os.RemoveAll(dir+".old"), touch(dir, "g"))
	expect("the old one no longer counts", "g", nil)
	must(t, os.RemoveAll(dir))
	expect("removal", "f g", os.ErrNotExist)
	must(t, os.Mkdir(dir, 0o700), touch(dir, "h"))
	expect("return", "h", nil)
}

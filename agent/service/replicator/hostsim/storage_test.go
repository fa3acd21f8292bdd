package hostsim

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// subject is an open pool.
type subject struct {
	host.Storage
	t   *testing.T
	dir string
}

func (s subject) at(path string) string { return filepath.Join(s.dir, path) }

func (s subject) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func (s subject) write(path, text string) error { return os.WriteFile(s.at(path), []byte(text), 0o644) }

// has takes an empty text for a file that must be missing.
func (s subject) has(path, want string) {
	s.t.Helper()
	if got, err := os.ReadFile(s.at(path)); string(got) != want {
		s.t.Errorf("%s has %q (%v), want %q", path, got, err, want)
	}
}

func (s subject) differ(a, b string) bool {
	one, err := s.Stat(s.at(a))
	other, otherErr := s.Stat(s.at(b))
	s.must(err, otherErr)
	return one.Changed != other.Changed
}

func (s subject) stream(snapshot, parent string) *bytes.Buffer {
	s.t.Helper()
	if parent != "" {
		parent = s.at(parent)
	}
	var stream bytes.Buffer
	s.must(s.Send(s.t.Context(), s.at(snapshot), parent, &stream))
	return &stream
}

func newMachine(t *testing.T) *Machine {
	dir, err := os.MkdirTemp("/dev/shm", "hostsim")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return NewNetwork(1).Add(filepath.Base(dir), dir)
}

func boot(t *testing.T, m *Machine) (subject, error) {
	s := subject{t: t, dir: m.pool}
	m.Start(func(_ context.Context, h *host.Host) func() {
		s.Storage = h.Storage
		return func() {}
	})
	_, err := s.Open(s.dir, "")
	return s, err
}

func mount(t *testing.T, m *Machine) subject {
	s, err := boot(t, m)
	s.must(err)
	return s
}

func TestSimulatedPoolKeepsTheContract(t *testing.T) {
	checkContract(t, mount(t, newMachine(t)), mount(t, newMachine(t)))
}

func TestBtrfsKeepsTheContract(t *testing.T) {
	needs.Root(t)
	needs.Program(t, "btrfs", "btrfs-progs")
	open := func() subject {
		s := subject{host.Btrfs{}, t, filepath.Join(t.TempDir(), "pool")}
		_, err := s.Open(s.dir, "")
		s.must(err)
		t.Cleanup(func() { _ = unix.Unmount(s.dir, unix.MNT_DETACH) }) // on btrfs it is no mount
		return s
	}
	checkContract(t, open(), open())
}

// checkContract has what the replicator relies on.
func checkContract(t *testing.T, a, b subject) {
	expect := func(holds bool, what string) {
		t.Helper()
		if !holds {
			t.Errorf("not true: %s", what)
		}
	}
	receive := func(s subject, stream *bytes.Buffer) error { return s.Receive(t.Context(), s.at("s"), stream) }
	a.must(os.Mkdir(a.at("s"), 0o700), os.Mkdir(b.at("s"), 0o700), a.Create(a.at("live")), a.write("live/f", "one"), a.write("live/old", "old"))
	a.must(a.Snapshot(a.at("live"), a.at("s/1")), a.SyncFS(a.dir))
	expect(!a.differ("live", "s/1"), "an idle subvolume equals its snapshot")
	a.must(a.write("live/f", "two"), a.SyncFS(a.dir))
	expect(a.differ("live", "s/1"), "a flushed write is a change")
	a.has("s/1/f", "one")
	a.must(os.Remove(a.at("live/old")), os.Symlink("f", a.at("live/link")), a.Snapshot(a.at("live"), a.at("s/2")), os.Mkdir(a.at("live/new"), 0o700))
	expect(a.differ("live", "s/2"), "a new directory is a change at once")
	expect(a.Send(t.Context(), a.at("live"), "", new(bytes.Buffer)) != nil, "a writable subvolume can't be sent")
	expect(a.Delete(a.at("live/new")) != nil, "a directory is no subvolume")

	expect(receive(b, a.stream("s/2", "s/1")) != nil, "an increment needs its parent")
	b.must(receive(b, a.stream("s/1", "")))
	expect(receive(b, a.stream("s/1", "")) != nil, "a snapshot is not overwritten")
	cut := a.stream("s/2", "s/1")
	cut.Truncate(cut.Len() - 15)
	expect(receive(b, cut) != nil, "a stream that is cut fails")
	info, err := b.Stat(b.at("s/2"))
	expect(err == nil && !info.ReadOnly, "it leaves a writable subvolume")
	b.must(b.Delete(b.at("s/2")), b.Snapshot(b.at("s/1"), b.at("aside")), b.Delete(b.at("s/1")))
	expect(receive(b, a.stream("s/2", "s/1")) == nil, "a snapshot of the received parent will do, anywhere in the pool")
	b.has("s/2/link", "two")
	b.has("s/2/old", "")

	b.must(b.Clone(b.at("s/2"), b.at("clone")), os.Rename(b.at("clone"), b.at("live")))
	expect(!b.differ("live", "s/2"), "a clone equals its snapshot")
	b.must(b.WriteSync(b.at("live"), b.at("live/f"), []byte("three")))
	expect(b.differ("live", "s/2"), "a synced write is a change at once")
	b.must(b.Snapshot(b.at("live"), b.at("s/3")), receive(a, b.stream("s/3", "s/2")), a.CopyTree(a.at("s/3"), a.at("live/copy")))
	a.has("live/copy/f", "three")
}

func TestPowerCutLosesWhatIsNotDurable(t *testing.T) {
	m := newMachine(t)
	s := mount(t, m)
	s.must(s.Create(s.at("live")), s.Create(s.at("other")), s.write("live/f", "one"), s.write("other/f", "cached"), s.write("../outside", "cached"))
	s.must(s.Snapshot(s.at("live"), s.at("1")), s.Delete(s.at("1")), s.write("live/f", "cached"), m.Write(s.at("live/log"), "synced", true))
	m.Kill()
	s.must(s.write("live/f", "by a dead process"))
	m.Crash()
	s.has("live/f", "cached")
	s.has("1/f", "")

	m.PowerCut()
	s = mount(t, m)
	for path, want := range map[string]string{"live/f": "one", "1/f": "one", "live/log": "synced", "other/f": "", "../outside": ""} {
		s.has(path, want)
	}
	s.must(s.SyncFS(s.dir))
	before := s.differ("live", "1")
	s.must(s.CountReplayedWrites(s.at("live")))
	if after := s.differ("live", "1"); before || !after {
		t.Errorf("a replayed write is a change before it is counted: %v; afterwards: %v", before, after)
	}
}

func TestFaultsOfADisk(t *testing.T) {
	m := newMachine(t)
	s := mount(t, m)
	s.must(s.Create(s.at("live")), m.Write(s.at("live/f"), "early", true))
	early := m.Image()
	s.must(m.Write(s.at("live/f"), "late", true))
	m.SetBack(early)
	s = mount(t, m)
	s.has("live/f", "early")

	m.Resize(int64(len("early")))
	if err := s.Snapshot(s.at("live"), s.at("1")); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("a snapshot in a full pool: %v", err)
	}
	m.Resize(SizeBytes)
	m.Damage(s.at("live/f"))
	s.must(s.Snapshot(s.at("live"), s.at("1")))
	if damaged, err := s.Verify(t.Context(), s.at("1")); damaged != "f" || s.Send(t.Context(), s.at("1"), "", new(bytes.Buffer)) == nil {
		t.Errorf("damage goes unnoticed: %q, %v", damaged, err)
	}

	m.Break()
	if err := s.Delete(s.at("1")); !errors.Is(err, unix.EROFS) {
		t.Errorf("a deletion in a broken pool: %v", err)
	}
	m.PowerCut()
	if _, err := boot(t, m); err == nil {
		t.Error("a broken pool is mounted")
	}
	s.has("1/f", "")
	m.Repair()
	s.has("1/f", "early")
}

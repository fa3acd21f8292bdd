package replicator

import (
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

const blobBytes = 4 << 20

// putBlob fills a file of the volume with new random data.
func (s *site) putBlob(m *machine, name string) []byte {
	blob := make([]byte, blobBytes)
	rand.Read(blob)
	must(s.T, os.WriteFile(filepath.Join(m.store.Volumes().Dir("data"), name), blob, 0o644))
	return blob
}

func (s *site) takeManual(m *machine) string {
	taken, err := m.find("data").history.takeForCaller(s.ctx, api.SnapshotRequest{})
	must(s.T, err)
	return taken.String()
}

// awaitSnapshots returns once a machine has snapshots, and fetches none again.
func (s *site) awaitSnapshots(m *machine, names ...string) {
	s.Helper()
	s.await(m, "it has the snapshots", func(r *registry.DatasetReplica) bool {
		d := m.find("data")
		d.mu.Lock()
		defer d.mu.Unlock()
		has := d.historyStore.ledger.Damage == "" && len(d.historyStore.ledger.Unshared) == 0 &&
			d.historyStore.ledger.Complete
		for _, name := range names {
			has = has && exists(d.pathOf(name))
		}
		return has
	})
}

// storesBlobs counts shared data once.
func (s *site) storesBlobs(m *machine, want int) {
	s.Helper()
	d := m.find("data")
	d.mu.Lock()
	defer d.mu.Unlock()
	out, err := exec.Command("btrfs", "filesystem", "du", "--raw", "--summarize", d.dir).Output()
	must(s.T, err)
	fields := strings.Fields(strings.Split(string(out), "\n")[1])
	exclusive, _ := strconv.Atoi(fields[1])
	shared, _ := strconv.Atoi(fields[2])
	if got := (exclusive + shared) / blobBytes; got != want {
		s.Errorf("it stores %d blobs, want %d:\n%s", got, want, out)
	}
}

// changeBytes changes four bytes of a blob in a pool's file, behind the file system's back.
func (s *site) changeBytes(m *machine, blob []byte) {
	s.Helper()
	f, err := os.OpenFile(m.store.Volumes().PoolDir()+".img", os.O_RDWR, 0)
	if os.IsNotExist(err) {
		s.Skip("the temporary directory is on btrfs, so the pool has no file")
	}
	must(s.T, err)
	defer f.Close()
	block, changed := make([]byte, 4096), 0
	for at := int64(0); at < 512<<20; at += int64(len(block)) {
		if at, err = f.Seek(at, unix.SEEK_DATA); err != nil {
			break
		}
		if _, err = f.ReadAt(block, at); bytes.HasPrefix(blob[blobBytes/2:], block) {
			_, err = f.WriteAt([]byte("oops"), at)
			changed++
		}
		must(s.T, err)
	}
	if must(s.T, f.Sync()); changed == 0 {
		s.Fatal("the blob is not in the pool's file")
	}
}

func (s *site) scrub(m *machine) api.CopyScrub {
	s.Helper()
	found, err := m.find("data").scrubber.scrub(s.ctx, time.Now())
	must(s.T, err)
	return found
}

func TestReplicatedSnapshotsShareTheirExtents(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "one")
	s.tell(func(o *registry.Dataset) { o.Standbys = nil })
	s.await(primary, "it serves", (*registry.DatasetReplica).HasData)
	s.putBlob(primary, "constant")
	oldest := s.putBlob(primary, "changing")
	names := []string{s.takeManual(primary), s.takeManual(primary)}
	s.putBlob(primary, "changing")
	s.tell(func(o *registry.Dataset) { o.Standbys = []string{standby.id} })
	s.awaitSnapshots(standby, names...)
	s.storesBlobs(standby, 3)

	s.putBlob(primary, "added")
	s.awaitSnapshots(standby, s.takeManual(primary))
	last := s.takeManual(primary)
	must(t, os.Remove(primary.store.Volumes().Dir("data")+"/constant"))
	s.awaitSnapshots(standby, last)
	s.storesBlobs(standby, 4)

	s.elect(standby)
	s.awaitSnapshots(primary, s.takeManual(standby))
	s.storesBlobs(primary, 4)
	if got, err := os.ReadFile(standby.find("data").pathOf(names[0]) + "/data/changing"); !bytes.Equal(got, oldest) {
		t.Errorf("the oldest snapshot has other data: %v", err)
	}
}

//test:slow it waits for scrubs
func TestChangedBytesInAPoolAreFoundAndRepaired(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "one")
	blob := s.putBlob(primary, "blob")
	must(t, os.Truncate(primary.store.Volumes().Dir("data")+"/file", 1<<20+1)) // a hole, and an end within a block
	s.tell(func(*registry.Dataset) {})
	s.await(primary, "it is replicated", inSync)
	name := s.takeManual(primary)
	isIntact := func(m *machine) {
		t.Helper()
		s.awaitSnapshots(m, name)
		if found := s.scrub(m); found.Damage != "" || len(found.DamagedSnapshots) > 0 {
			t.Fatalf("found %+v", found)
		}
		must(t, m.find("data").scrubber.verifyData(s.ctx))
		s.storesBlobs(m, 1)
	}
	isIntact(standby)

	s.changeBytes(standby, blob)
	if found := s.scrub(standby); found.Damage != `"data/blob"` || len(found.DamagedSnapshots) < 2 {
		t.Fatalf("a scrub of the standby finds %+v", found)
	}
	if found := s.scrub(primary); found.Damage != "" {
		t.Fatalf("a scrub of the holder finds %+v", found)
	}
	isIntact(standby)

	s.changeBytes(standby, blob)
	renewals := func() int {
		d := standby.find("data")
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.scrubber.renewals
	}
	before := renewals()
	s.tell(func(o *registry.Dataset) { o.Term.Count++; o.Successor = standby.id })
	s.await(standby, "a move finds the damage without a scrub", func(*registry.DatasetReplica) bool { return renewals() > before })
	s.await(primary, "the move goes on", func(r *registry.DatasetReplica) bool { return r.CaughtUp == standby.id })
	isIntact(standby)

	s.changeBytes(primary, blob)
	s.scrub(primary)
	s.await(primary, "a damaged holder is named", func(r *registry.DatasetReplica) bool { return r.Damage == `"data/blob"` })
}

// After a merge, the snapshots of two former datasets alternate, and there are more than one would keep.
func TestSnapshotsOfMergedDatasetsShareTheirExtents(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "one")
	must(t, os.MkdirAll(primary.store.Volumes().Dir("wal"), 0o755))
	blobs := map[string][]byte{"data": s.putBlob(primary, "blob"), "wal": s.putBlob(primary, "../wal/blob")}
	s.tell(func(o *registry.Dataset) { o.Volumes, o.Standbys = []string{"data", "wal"}, nil })
	s.await(primary, "it serves", (*registry.DatasetReplica).HasData)
	d := primary.find("data")
	for _, volume := range s.order.Volumes {
		former := primary.store.Path("pool", "former-"+volume)
		must(t, d.host.Create(former))
		must(t, d.host.CopyTree(filepath.Join(d.live(), volume), filepath.Join(former, volume)))
	}
	var names []string
	for i := range 12 {
		names = append(names, history.Snapshot{Taken: time.Unix(int64(i), 0), Kind: history.Release, Release: "r"}.String())
		must(t, d.host.Snapshot(primary.store.Path("pool", "former-"+s.order.Volumes[i%2]), d.pathOf(names[i])))
	}
	s.tell(func(o *registry.Dataset) { o.Standbys = []string{standby.id} })
	s.awaitSnapshots(standby, names...)
	s.storesBlobs(standby, 2)
	for i, name := range names {
		volume := s.order.Volumes[i%2]
		if got, err := os.ReadFile(filepath.Join(standby.find("data").pathOf(name), volume, "blob")); !bytes.Equal(got, blobs[volume]) {
			t.Errorf("%s has other data in %s: %v", name, volume, err)
		}
	}
}

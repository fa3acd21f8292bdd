package pool

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/volume/space"
)

const mib = 1 << 20

func shell(t testing.TB, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(bytes.TrimSpace(out))
}

// newFileSystem mounts an empty one on a sparse file.
func newFileSystem(t *testing.T, mkfs, size string) string {
	dir := newDir(t)
	shell(t, strings.TrimSuffix(dir, "/pool"), "truncate -s "+size+" disk; "+mkfs+" -q disk; mkdir pool; mount -o loop,noatime disk pool")
	return dir
}

// newFilePool returns a pool in a file, and the disk below it.
func newFilePool(t *testing.T, diskSize string) (p *Pool, disk string) {
	needs.Program(t, "mkfs.ext4", "e2fsprogs")
	disk = newFileSystem(t, "mkfs.ext4 -m 0 -N 100 -O ^has_journal", diskSize)
	p, err := Open(disk+"/pool", "")
	must(t, err)
	return p, disk
}

func allocatedMiB(t *testing.T, path string) int64 {
	var st unix.Stat_t
	must(t, unix.Stat(path, &st))
	return st.Blocks * 512 / mib
}

func TestARefusalAllocatesNothing(t *testing.T) {
	p, _ := newFilePool(t, "6G")
	before := allocatedMiB(t, p.image())
	if err := p.Reserve(5600 * mib); !errors.Is(err, ErrFull) {
		t.Errorf("a reservation that needs the room of the registry: %v", err)
	}
	if after := allocatedMiB(t, p.image()); after != before {
		t.Errorf("the file has grown from %d to %d MiB", before, after)
	}
	must(t, p.Reserve(5000*mib))
	shell(t, p.Dir, "fallocate -l 5000M promised")
}

func TestATrimmedFileIsAllocatedAgain(t *testing.T) {
	p, _ := newFilePool(t, "3G")
	before := allocatedMiB(t, p.image())
	shell(t, p.Dir, "echo kept >file; sync file; fstrim .")
	must(t, p.Reserve(0))
	if after := allocatedMiB(t, p.image()); after < before {
		t.Errorf("the file has %d of its %d MiB", after, before)
	}
}

func TestIncrementsApplyInAPlainDirectory(t *testing.T) {
	from, disk := newFileSystem(t, "mkfs.btrfs", "300M"), newFileSystem(t, "mkfs.btrfs", "300M")
	must(t, os.MkdirAll(disk+"/srv/a pool", 0o700))
	p, err := Open(newDir(t), disk+"/srv/a pool")
	must(t, err)
	must(t, os.Mkdir(p.Dir+"/snapshots", 0o700))
	must(t, Create(from+"/live"))
	parent := ""
	for _, name := range []string{"1", "2"} {
		shell(t, from, "printf "+name+" >>live/log")
		must(t, Snapshot(from+"/live", from+"/"+name))
		var stream bytes.Buffer
		must(t, Send(t.Context(), from+"/"+name, parent, &stream))
		must(t, Receive(t.Context(), p.Dir+"/snapshots", &stream))
		parent = from + "/" + name
	}
	if got := shell(t, p.Dir, "cat snapshots/2/log"); got != "12" {
		t.Errorf("the copy has %q", got)
	}
}

func shrinkFully(t *testing.T, p *Pool) {
	t.Helper()
	for range 10 {
		shrunk, err := p.Shrink(t.Context())
		if must(t, err); !shrunk {
			return
		}
	}
	t.Fatal("the pool keeps shrinking")
}

func TestTheFileGivesSpaceBack(t *testing.T) {
	p, _ := newFilePool(t, "12G")
	must(t, p.Reserve(8000*mib))
	shrinkFully(t, p) // the space is promised
	must(t, Create(p.Dir+"/big"))
	must(t, Create(p.Dir+"/live"))
	// What stays is spread over the whole file.
	sums := shell(t, p.Dir, "for i in $(seq 16); do fallocate -l 500M big/$i; fallocate -l 9M live/$i; seq $i 99999 1<>live/$i; done; cksum live/*")
	must(t, Snapshot(p.Dir+"/live", p.Dir+"/sent"))
	must(t, Delete(p.Dir+"/big"))
	must(t, p.Reclaim(t.Context()))
	p.promisedAt = time.Time{}
	shrinkFully(t, p)
	must(t, p.Reserve(0))
	if got := allocatedMiB(t, p.image()); got > 2600 {
		t.Errorf("the file keeps %d MiB for 144 MiB of data", got)
	}
	if got := shell(t, p.Dir, "for f in live/*; do dd if=$f iflag=nocache count=0 status=none; done; cksum live/*"); got != sums {
		t.Errorf("the data has changed:\n%s\nwas:\n%s", got, sums)
	}
	live, err := Stat(p.Dir + "/live")
	sent, missing := Stat(p.Dir + "/sent")
	if must(t, errors.Join(err, missing)); live.Changed != sent.Changed {
		t.Error("an idle subvolume counts as changed")
	}
	shell(t, p.Dir, "sync -f .; btrfs check --readonly --force "+p.image())
}

func TestAReservationWinsOverShrinking(t *testing.T) {
	p, _ := newFilePool(t, "8G")
	must(t, p.Reserve(4000*mib))
	p.promisedAt = time.Time{}
	ended := make(chan error, 1)
	var shrinker sync.WaitGroup
	shrinker.Go(func() {
		_, err := p.Shrink(t.Context())
		ended <- err
	})
	for begun := false; !begun && len(ended) == 0; {
		p.mu.Lock()
		begun = p.endShrink != nil
		p.mu.Unlock()
	}
	must(t, p.Reserve(4000*mib))
	shrinker.Wait()
	must(t, <-ended)
	shell(t, p.Dir, "fallocate -l 4000M promised")
}

func TestTheMachinesDiskComesFirst(t *testing.T) {
	p, disk := newFilePool(t, "3G")
	shell(t, disk, "fallocate -l 1450M images")
	shrinkFully(t, p)
	must(t, p.Reserve(0))
	if _, free, err := statDisk(disk); err != nil || free < 512*mib {
		t.Errorf("the disk has %d MiB free: %v", free/mib, err)
	}
}

func TestAPoolOnTheMachinesBtrfsLeavesTheReserve(t *testing.T) {
	disk := newFileSystem(t, "mkfs.btrfs", "2G")
	shared, err := Open(disk+"/pool", "")
	must(t, err)
	if err := shared.Reserve(1300 * mib); !errors.Is(err, ErrFull) {
		t.Errorf("on the machine's disk: %v", err)
	}
	own, err := Open(disk, "")
	must(t, err)
	must(t, own.Reserve(1300*mib))
}

func TestTheFilesSizeSettles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 10_000 {
		first := freeSpace{free: random.Int64N(6000 * mib), spare: random.Int64N(5000*mib) - 2000*mib}
		first.spare += random.Int64N(2) * random.Int64N(30<<30)
		first.free += random.Int64N(2) * random.Int64N(8<<30)
		reserved := []int64{random.Int64N(20 << 30), random.Int64N(20 << 30)}
		first.demand = space.Demand{FairShare: random.IntN(2) == 0, ReservedBytes: reserved[:random.IntN(3)]}
		r, grew, shrank := first, false, false
		for range 5 {
			more, less := r.growth(0), r.excess()
			r.free, r.spare = r.free+more-less, r.spare-more+less
			grew, shrank = grew || more > 0, shrank || less > 0
		}
		switch {
		case grew && shrank, r.growth(0)+r.excess() > 0:
			t.Fatalf("%+v does not settle", first)
		case grew && r.spare < 0:
			t.Fatalf("%+v grows into the reserve", first)
		case shrank && r.free < stepBytes:
			t.Fatalf("%+v leaves its writers only %d MiB", first, r.free/mib)
		}
	}
}

func TestAPunchedHoleStaysAHole(t *testing.T) {
	dir := newFileSystem(t, "mkfs.btrfs", "300M")
	must(t, Create(dir+"/live"))
	shell(t, dir, "mkdir copy; for at in 0 20 40; do dd if=/dev/urandom of=live/image bs=1M seek=$at count=1; done")
	must(t, Snapshot(dir+"/live", dir+"/1"))
	shell(t, dir, "fallocate -p -o 20M -l 1M live/image")
	must(t, Snapshot(dir+"/live", dir+"/2"))
	ctx, wantMiB := t.Context(), int64(41)
	if sends, _ := Holes(); sends {
		ctx, wantMiB = WithHoles(ctx), 2
	}
	var first, second bytes.Buffer
	must(t, errors.Join(Send(t.Context(), dir+"/1", "", &first), Send(ctx, dir+"/2", dir+"/1", &second)))
	must(t, errors.Join(Receive(ctx, dir+"/copy", &first), Receive(ctx, dir+"/copy", &second)))
	shell(t, dir, "cmp live/image copy/2/image")
	if got := allocatedMiB(t, dir+"/copy/2/image"); got != wantMiB {
		t.Errorf("the copy takes %d MiB, want %d", got, wantMiB)
	}
}

func TestVersions(t *testing.T) {
	for release, want := range map[string]bool{"6.1.0-18-amd64": false, "6.9.1": false, "6.17.0": true, "7.0": true, "5.19": false, "": false} {
		if got := atLeast(release, "%d.%d", 6, 17); got != want {
			t.Errorf("%q: %v", release, got)
		}
	}
}

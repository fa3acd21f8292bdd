package pool

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// newLive returns a small pool with one subvolume.
func newLive(t *testing.T) (p *Pool, live string) {
	p, err := Open(newFileSystem(t, "mkfs.btrfs", "1G"), "")
	must(t, err)
	must(t, Create(p.Dir+"/live"))
	return p, p.Dir + "/live"
}

func limit(t *testing.T, p *Pool, subvolume string, bytes int64) (usedBytes int64) {
	t.Helper()
	_, err := p.Limit(subvolume, bytes)
	must(t, err)
	const awaitCount = 0x942e
	must(t, unix.IoctlSetInt(int(open(t, p.Dir, os.O_RDONLY).Fd()), awaitCount, 0))
	shell(t, p.Dir, "sync -f .")
	usedBytes, err = p.Limit(subvolume, bytes)
	must(t, err)
	return usedBytes
}

func writeMiB(path string, n int) error { return os.WriteFile(path, make([]byte, n*mib), 0o600) }

func quotasOn(t *testing.T, p *Pool) bool {
	t.Helper()
	must(t, p.TidyQuotas())
	s, err := readQuotaState(open(t, p.Dir, os.O_RDONLY))
	must(t, err)
	return s.on
}

func TestALimitCountsOnlyLiveData(t *testing.T) {
	p, live := newLive(t)
	must(t, writeMiB(live+"/old", 10))
	if used := limit(t, p, live, 16*mib); used/mib != 10 {
		t.Errorf("data from before the limit counts as %d bytes", used)
	}
	if err := writeMiB(live+"/new", 10); !errors.Is(err, unix.EDQUOT) {
		t.Fatalf("a write beyond the limit: %v", err)
	}
	must(t, writeMiB(p.Dir+"/neighbour", 20))
	must(t, Snapshot(live, p.Dir+"/hourly"))
	shell(t, live, "rm old new")
	must(t, writeMiB(live+"/new", 12))
}

func TestFilesCanBeDeletedFarBeyondTheLimit(t *testing.T) {
	p, live := newLive(t)
	shell(t, live, "mkdir -p a/b; fallocate -l 40M a/b/big; fallocate -l 40M log")
	must(t, Snapshot(live, p.Dir+"/hourly"))
	limit(t, p, live, 16*mib)
	top, id, err := openSubvolume(live)
	must(t, err)
	defer top.Close()
	must(t, despiteLimit(top, id, func() error { return os.Mkdir(live+"/own", 0o700) }))
	if err := writeMiB(live+"/new", 1); !errors.Is(err, unix.EDQUOT) {
		t.Fatalf("a write beyond the limit: %v", err)
	}
	shell(t, live, "rm -r a log; sync -f .")
	must(t, writeMiB(live+"/new", 1))
}

func TestQuotasAreOnOnlyForLimits(t *testing.T) {
	p, live := newLive(t)
	if limit(t, p, live, 0); quotasOn(t, p) {
		t.Fatal("they are on without a limit")
	}
	must(t, Create(p.Dir+"/other"))
	limit(t, p, live, 16*mib)
	limit(t, p, p.Dir+"/other", 16*mib)
	shell(t, p.Dir, "btrfs qgroup create 0/9999 . || true") // as older kernels leave them; newer ones may refuse
	if limit(t, p, live, 0); !quotasOn(t, p) {
		t.Fatal("they are off although one limit is left")
	}
	if got := shell(t, p.Dir, "btrfs qgroup show ."); strings.Contains(got, "9999") {
		t.Errorf("the counter of a deleted subvolume stays:\n%s", got)
	}
	must(t, writeMiB(live+"/free", 20))
	must(t, Delete(p.Dir+"/other"))
	must(t, p.Reclaim(t.Context()))
	if quotasOn(t, p) || exists(p.quotaNote()) {
		t.Fatal("they outlast the last limited subvolume")
	}

	shell(t, p.Dir, "btrfs quota enable .")
	limit(t, p, live, 64*mib)
	if limit(t, p, live, 0); !quotasOn(t, p) {
		t.Fatal("the administrator's quotas were turned off")
	}
}

// The kernel copies a limit to each snapshot, and from there to the increments that it receives.
func TestSnapshotsDoNotInheritTheLimit(t *testing.T) {
	p, live := newLive(t)
	shell(t, live, "fallocate -l 40M big")
	limit(t, p, live, 16*mib)
	if _, err := SnapshotShort(live, p.Dir+"/backup"); err != nil {
		t.Errorf("a snapshot for a backup: %v", err)
	}
	must(t, Snapshot(live, p.Dir+"/parent"))
	shell(t, p.Dir, "btrfs subvolume snapshot parent arriving; btrfs subvolume snapshot -r live before-a-crash")
	if err := writeMiB(p.Dir+"/arriving/new", 1); err != nil {
		t.Errorf("an increment for a former holder: %v", err)
	}
	if limit(t, p, live, 0); quotasOn(t, p) {
		t.Error("snapshots keep quotas on")
	}
}

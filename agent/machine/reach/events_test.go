package reach

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/machine/reach/pathtest"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOurOwnTablesAreNoChange(t *testing.T) {
	needs.Root(t)
	runtime.LockOSThread()
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	events, err := kernelwatch.SubscribeWith(unix.NETLINK_NETFILTER, func(socket *os.File) error {
		return pathtest.Serve(t.Context(), pathtest.VerbSubscribe, socket, nil)
	})
	must(t, err)
	defer events.Close()
	for table, want := range map[string]bool{"nsrun": false, "clusterd-overlay": false, "filter": true, "clusterd-ports": true} {
		for _, command := range []string{
			"table ip " + table + " { set s { type inet_service; }; chain c { tcp dport @s drop; }; }",
			"add element ip " + table + " s { 80 }", "delete table ip " + table,
		} {
			must(t, exec.Command("nft", command).Run())
			got, err := events.Changed(concernsOthers)
			must(t, err)
			if got != want {
				t.Errorf("%s: a change: %t, want %t", command, got, want)
			}
		}
	}
}

func TestLegacyLockAndUnitsAreWatched(t *testing.T) {
	run, units, seen := t.TempDir(), t.TempDir(), make(chan string, 16)
	lock := filepath.Join(run, "xtables.lock")
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	watching.Go(func() {
		_ = watchFiles(t.Context(), lock, units, func() { seen <- "change" }, func() { seen <- "hint" })
	})
	expect := func(want string) {
		t.Helper()
		select {
		case got := <-seen:
			if got != want {
				t.Fatalf("got a %s, want a %s", got, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("got no %s", want)
		}
	}
	start := func(unit string) {
		must(t, os.Symlink("id", filepath.Join(run, "new")))
		must(t, os.Rename(filepath.Join(run, "new"), filepath.Join(units, "invocation:"+unit)))
	}
	expect("hint")
	start("web.service")
	expect("hint")
	start(unitPrefix + "x.service")
	held, err := os.OpenFile(lock, os.O_CREATE, 0o600)
	must(t, err)
	expect("change")
	held.Close()
	expect("change")
}

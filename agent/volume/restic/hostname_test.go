package restic

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// A running backup of a machine with this one's host name has a lock whose process is not found here.
//
//test:slow it runs the real restic
func TestRepositoryIsNotPrunedUnderANamesake(t *testing.T) {
	needs.Root(t)
	r, dir := newRealRepository(t)
	endless, writer, err := os.Pipe()
	succeeds(t, err)
	defer endless.Close()
	defer writer.Close()
	killWithLock := func(pid int) {
		for end := time.Now().Add(time.Minute); filesLike(dir+"/locks/"+strings.Repeat("?", keyNameLength)) == nil && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond)
		}
		succeeds(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	_ = r.execute(t.Context(), invocation{dir: "/", args: []string{"backup", "--stdin"}, stdin: endless, started: killWithLock})
	if err := r.Forget(t.Context(), nil); err != nil {
		t.Fatalf("the lock of this machine's dead process stays: %v", err)
	}
	namesake := exec.Command("restic", "backup", "--stdin", "--no-cache", "--repo", dir)
	namesake.Env, namesake.Stdin = []string{"RESTIC_PASSWORD=horse"}, endless
	succeeds(t, namesake.Start())
	killWithLock(namesake.Process.Pid)
	_ = namesake.Wait()
	if err := r.Forget(t.Context(), nil); !errors.Is(err, ErrLocked) {
		t.Errorf("a prune beside another machine's backup: %v", err)
	}
}

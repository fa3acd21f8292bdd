package systemd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit"
)

// holdStarts keeps jobs from starting until ctx ends. Their starts stay queued, and a run under way goes on.
//
// A transient service that is ordered before the jobs does that: it stays in its own start while it waits
// for a lock of this process. So the hold also ends if clusterd dies.
func (b *bus) holdStarts(ctx context.Context, jobs []unit.Name) error {
	flock, err := exec.LookPath("flock")
	if err != nil {
		return err
	}
	name := "clusterd-hold-" + strings.ToLower(rand.Text()[:12])
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":") // services don't see the daemon's /tmp
	lock, err := os.Create(filepath.Join(cmp.Or(dir, os.TempDir()), name+".lock"))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() {
		_ = errors.Join(os.Remove(lock.Name()), lock.Close()) // an empty file in /run does no harm
	})
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	type property struct {
		Name  string
		Value dbus.Variant
	}
	type command struct {
		Path          string
		Argv          []string
		IgnoreFailure bool
	}
	type auxiliaryUnit struct {
		Name       string
		Properties []property
	}
	awaitLock := command{Path: flock, Argv: []string{"flock", lock.Name(), "rm", "-f", lock.Name()}}
	properties := []property{
		{"Description", dbus.MakeVariant("Hold on the next run of " + string(jobs[0]))},
		{"Type", dbus.MakeVariant("oneshot")},
		{"ExecStart", dbus.MakeVariant([]command{awaitLock})},
		{"Before", dbus.MakeVariant(jobs)},
		{"CollectMode", dbus.MakeVariant("inactive-or-failed")},
	}
	return b.call(ctx, "StartTransientUnit", name+".service", "fail", properties, []auxiliaryUnit{}).Err
}

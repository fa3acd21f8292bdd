package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/backup"
)

// CheckRestore restores a backup into a scratch directory, deletes that, and says what the
// backup holds. It uses neither this machine's settings and data nor the network.
func CheckRestore(ctx context.Context, saved backup.Cluster, stdout, stderr io.Writer) (err error) {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGHUP) // the scratch directory has the cluster's keys
	defer stop()
	// A live etcd member may share the disk, and must not run out of room.
	const reserveMiB = 256
	needMiB := reserveMiB + RoomMiB(saved)
	if disk, err := machine.DiskOf(os.TempDir()); err == nil && disk.FreeBytes>>20 < uint64(needMiB) {
		return fmt.Errorf("%s has %d MiB free, and the check needs %d MiB; name another directory in TMPDIR", os.TempDir(), disk.FreeBytes>>20, needMiB)
	}
	c := Defaults()
	if c.DataDir, err = os.MkdirTemp("", "clusterd-check-"); err != nil {
		return fmt.Errorf("make a scratch directory: %w; name another place in TMPDIR", err)
	}
	id := &Identity{Machine: registry.MachineID(strings.Repeat("0", 32)), Address: "127.0.0.1"}
	member := c.MemberConfig(id, "", nil)
	member.Listen = ""
	member.Dying = func(why string) { // etcd ends the process
		fmt.Fprintf(stderr, "clusterd: check backup: %v\n", errors.Join(errors.New(why), os.RemoveAll(c.DataDir)))
	}
	err = Restore(ctx, c.DataDir, member, id, saved, time.Now())
	if err = errors.Join(err, os.RemoveAll(c.DataDir)); err != nil {
		return err
	}
	NoteQuota(stderr, c, saved)
	_, err = fmt.Fprintf(stdout, "The backup restores: cluster %s as it was at %s, with %d records\n", saved.ID, saved.Taken.Local().Format(time.DateTime), len(saved.Records))
	return err
}

package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/systemd"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/isolate"
)

const (
	// checkSpaceBytes must be free in the pool besides a backup, for what both containers write.
	checkSpaceBytes = 768 << 20
	checkStopMax    = 2 * time.Minute
)

// backupChecker tests a backup: it restores the backup beside the volume, and starts a second instance of
// the volume's unit on it.
type backupChecker struct {
	*datasetEnv
	layout
	backups *backups
	secrets *backupSecrets

	checking slowCall[api.BackupChecked]
}

// check is a unit, to be started a second time on restored backups.
type check struct {
	unit      unit.Name
	twin      *systemd.Twin
	container *isolate.Container // nil for a plain service
	plain     *systemd.Plain
	volumes   map[string]string // the volume that each name in the unit stands for
}

func (bc *backupChecker) checkForCaller(ctx context.Context, in api.BackupCheck) (api.BackupChecked, error) {
	out, done, err := bc.checking.await(ctx, bc.replicator, in.Attempt,
		func(ctx context.Context) (api.BackupChecked, error) {
			ctx, job, err := bc.backups.awaitBackupJob(ctx, in.Volume)
			if err != nil {
				return api.BackupChecked{}, err
			}
			defer bc.backups.finishBackupJob(job)
			var checked api.BackupChecked
			err = bc.secrets.withCurrentSecrets(ctx, job.order, func(ctx context.Context) (err error) {
				checked, err = bc.checkBackup(ctx, job.order, in)
				return err
			})
			if err != nil {
				return checked, api.Conflict("%s", oneLine(err))
			}
			return checked, nil
		})
	out.UnderWay = !done
	return out, err
}

// checkBackup restores the latest backups of a unit's volumes, and starts the unit on them.
func (bc *backupChecker) checkBackup(
	ctx context.Context, o order, in api.BackupCheck,
) (out api.BackupChecked, err error) {
	c, err := bc.replicator.findCheck(ctx, in)
	if err != nil {
		return out, err
	}
	defer c.twin.Close()
	out.Unit = c.unit
	select { // two checks would count the same free space
	case bc.replicator.checking <- struct{}{}:
		defer func() { <-bc.replicator.checking }()
	case <-ctx.Done():
		return out, context.Cause(ctx)
	}
	if err := bc.backups.removeBackupLeftovers(); err != nil {
		return out, err
	}
	dirs := map[string]string{}
	for _, written := range slices.Sorted(maps.Keys(c.volumes)) {
		volume := c.volumes[written]
		if !slices.Contains(o.Volumes, volume) || volume != in.Volume && !bc.hasHadData(volume) {
			out.Empty = append(out.Empty, written)
			continue
		}
		from, err := bc.unpackLatest(ctx, o, volume, checkSpaceBytes)
		if err != nil {
			return out, err
		}
		dirs[written] = filepath.Join(bc.restoreDir(), volume)
		out.Backups = append(out.Backups, api.VolumeBackup{Volume: volume, ID: from.ID, Time: from.Time})
	}
	// A program that initializes an empty directory would pass, although the backup lacks the data.
	hasFiles, err := restic.HasFiles(filepath.Join(bc.restoreDir(), in.Volume))
	if err != nil || !hasFiles && bc.expectsFiles(in.Volume) {
		out.Failure = "the backup of " + in.Volume + " has no files"
		return out, err
	}
	out.NoFiles = !hasFiles
	name := "cluster-check-" + bc.name
	began := time.Now()
	out.OnlyStarted = c.plain != nil
	out.Failure, err = bc.startTwin(ctx, c, name, dirs, in.Timeout)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkStopMax)
	defer cancel()
	err = errors.Join(err, c.twin.Stop(ctx, name+".service"))
	if out.Failure != "" {
		out.Output = lastOutput(ctx, name+".service", began)
	}
	return out, err
}

// unpackLatest writes a volume's latest backup into restoreDir.
func (bc *backupChecker) unpackLatest(
	ctx context.Context, o order, volume string, spareBytes int64,
) (b volumecalls.Backup, err error) {
	repo, err := bc.secrets.repository(o.backupOf(volume))
	if err != nil {
		return b, err
	}
	if b, err = resolveBackup(ctx, repo, volumecalls.Backup{Volume: volume, Of: volume}); err != nil {
		return b, err
	}
	if err := errors.Join(bc.replicator.makeSpace(b.Bytes+spareBytes), os.MkdirAll(bc.restoreDir(), 0o700)); err != nil {
		return b, err
	}
	return b, bc.backups.unpack(ctx, repo, b, bc.restoreDir(), func(int64) {})
}

// startTwin runs a check on restored directories, and says why it has not passed; empty: it has.
func (bc *backupChecker) startTwin(
	ctx context.Context, c *check, name string, dirs map[string]string, timeout time.Duration,
) (failure string, _ error) {
	if c.plain != nil {
		switch err := c.runPlain(ctx, name+".service", filepath.Join(bc.restoreDir(), ".empty"), dirs, timeout); {
		case errors.Is(err, systemd.ErrJobFailed):
			return "the service did not start", nil
		case errors.Is(err, errEndedEarly):
			return fmt.Sprint("the service ended within ", plainSettle), nil
		case errors.Is(err, context.DeadlineExceeded):
			return fmt.Sprint("the service was not ready in ", timeout), nil
		default:
			return "", err
		}
	}
	start, remove := c.container.Commands(name, dirs, func(source string) []string { return socketsBelow(ctx, source) })
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch err := c.twin.Start(ctx, name+".service", replica.Unit, start, remove); {
	case errors.Is(err, systemd.ErrJobFailed):
		return "the container ended before it was healthy", nil
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("the container was not healthy in %v: %s", timeout, bc.replicator.lastHealth(name)), nil
	default:
		return "", err
	}
}

// expectsFiles says whether a volume has files, may have some, or waits for its restore.
func (bc *backupChecker) expectsFiles(volume string) bool {
	hasFiles, err := restic.HasFiles(filepath.Join(bc.live(), volume))
	return hasFiles || err != nil || exists(bc.holdFile(volume))
}

// socketsBelow returns the sockets at or below a path, relative to it. They lead to live services
// even through a read-only mount.
func socketsBelow(ctx context.Context, source string) (sockets []string) {
	root, _ := filepath.EvalSymlinks(source) // what root can't read, the container can't reach
	_ = filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if name == "/proc" || name == "/sys" {
			return fs.SkipDir
		}
		if err == nil && e.Type() == fs.ModeSocket {
			below, _ := filepath.Rel(root, name)
			sockets = append(sockets, below)
		}
		return ctx.Err()
	})
	return sockets
}

// findCheck takes the first of the units that has the volume, and can be checked.
func (k *replicator) findCheck(ctx context.Context, in api.BackupCheck) (*check, error) {
	var refused error
	for _, name := range slices.Compact(slices.Sorted(slices.Values(in.Units))) {
		twin, err := systemd.NewTwin(ctx, name)
		if err != nil {
			return nil, err
		}
		c := &check{unit: name, twin: twin, volumes: map[string]string{}}
		mounts, err := k.readCheck(ctx, c, in.Volume)
		if mounts && err == nil {
			return c, nil
		}
		if twin.Close(); err != nil {
			refused = errors.Join(refused, fmt.Errorf("%s: %w", name, err))
		}
	}
	return nil, cmp.Or(refused, errors.New("no unit that is loaded here runs a program with the volume; load or start its unit"))
}

// readCheck completes a check, and says whether its unit has a volume.
func (k *replicator) readCheck(ctx context.Context, c *check, volume string) (mounts bool, err error) {
	if len(c.twin.Command) == 0 || unit.MakesVolume(c.unit) {
		return false, nil
	}
	c.container, err = isolate.Read(c.twin.Command)
	if _, isState := unit.StateDirectoryOf(volume); err != nil && isState {
		return c.readPlainCheck(ctx, volume)
	}
	if err != nil {
		return false, fmt.Errorf("its backup can't be tested: %w", err)
	}
	for _, written := range c.container.Volumes() {
		c.volumes[written], _ = k.store.Volumes().Find(written) // one that is missing has no backup
		mounts = mounts || c.volumes[written] == volume
	}
	if !mounts || strings.Contains(c.container.Image(), "$") {
		return mounts, nil
	}
	images, err := image.Open(k.store.Images())
	if err != nil {
		return true, err
	}
	ref, err := images.Aliased(c.container.Image())
	if err != nil {
		return true, err
	}
	img, err := images.Find(ref)
	if err == nil && !c.container.HasHealthCommand() && !img.Config.Healthcheck.Exists() {
		err = errors.New("it has no health check; give it HealthCmd=")
	}
	return true, err
}

func (k *replicator) lastHealth(container string) string {
	if c, err := k.store.Read(container); err == nil {
		if h, err := k.store.Health().Read(c); err == nil {
			return cmp.Or(h.Why(), "its health check has not passed")
		}
	}
	return "it has not started"
}

func lastOutput(ctx context.Context, service string, since time.Time) string {
	var text strings.Builder
	// The verdict stands without the output.
	// The lines only add to an error that is reported anyway.
	_, _ = tools.Run(ctx, new(strings.Builder), "journalctl", "--sync")
	_, _ = tools.Run(ctx, &text, "journalctl", "--quiet", "--output=cat", "--lines=10",
		"--since=@"+strconv.FormatFloat(float64(since.UnixMicro())/1e6, 'f', 6, 64), "_SYSTEMD_UNIT="+service)
	return fmt.Sprintf("%.4000s", text.String())
}

package replicator

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
)

// A new volume that stands for a StateDirectory= begins with the data of that directory. As for a
// plain volume, the link is the step that counts: before it the copy is begun again, and after it the
// copy is whole. The directory is deleted only when the copy has its name, and if it is unchanged
// and the cluster's own.

// stateStampFile has the changeStamp of a directory that was copied into the pool.
func (d *dataset) stateStampFile(volume string) string {
	return d.replicator.store.Volumes().Entry(".copied." + volume)
}

// bringInState copies a volume's directory, if it has one, and makes the name lead into the dataset.
// It does nothing for a volume that exists on this machine.
func (d *dataset) bringInState(volume string, p host.Pool) error {
	entry := d.replicator.store.Volumes().Entry(volume)
	coming := d.coming(volume)
	if _, err := os.Lstat(entry); err == nil || exists(filepath.Join(d.live(), volume)) {
		return nil
	}
	from, err := d.host.StateDirs.Find(volume)
	if from == "" && err == nil {
		return nil
	}
	if err := d.replicator.store.Volumes().MakeRoot(); err != nil {
		return err
	}
	if d.next.Load().GetUnwanted() {
		return errStaysPlain
	}
	err = cmp.Or(err, d.host.StateDirs.CheckOnlySharers(volume))
	if err := cmp.Or(err, d.replicator.checkNoContainer(volume), os.RemoveAll(coming)); err != nil {
		return err
	}
	stamp, err := changeStamp(from)
	if err == nil {
		err = d.copyIn(p, from, coming)
	}
	if err == nil {
		err = d.linkState(volume, from, stamp)
	}
	if err != nil && !d.linked(volume) {
		return errors.Join(err, os.RemoveAll(coming))
	}
	return err
}

func (d *dataset) linkState(volume, from string, stamp int64) error {
	if err := d.checkAdoptable(volume); err != nil {
		return err
	}
	if now, err := changeStamp(from); err != nil || now != stamp { // as by a timer's job
		return cmp.Or(err, errors.New("it was written to while it was copied"))
	}
	if err := os.WriteFile(d.stateStampFile(volume), strconv.AppendInt(nil, stamp, 10), 0o600); err != nil {
		return err
	}
	return d.link(volume)
}

// removeCopiedState follows bringInState. A directory that stays is set aside at the unit's start.
func (d *dataset) removeCopiedState(volume string) {
	copied, err := os.ReadFile(d.stateStampFile(volume))
	if err != nil {
		return
	}
	dirs := d.host.StateDirs
	if from, failed := dirs.Find(volume); from != "" && failed == nil && dirs.CheckOwn(volume) == nil {
		if now, failed := changeStamp(from); failed == nil && strconv.FormatInt(now, 10) == string(copied) {
			err = dirs.Remove(volume, from)
		}
	}
	if err := errors.Join(err, os.Remove(d.stateStampFile(volume))); err != nil {
		d.replicator.log.Warn("a directory was not deleted after its copy into the pool", "volume", volume, "error", err)
	}
}

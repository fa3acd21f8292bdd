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
func (vl *volumeLinks) stateStampFile(volume string) string {
	return vl.replicator.store.Volumes().Entry(".copied." + volume)
}

// bringInState copies a volume's directory, if it has one, and makes the name lead into the dataset.
// It does nothing for a volume that exists on this machine.
func (vl *volumeLinks) bringInState(volume string, p host.Pool) error {
	entry := vl.replicator.store.Volumes().Entry(volume)
	coming := vl.coming(volume)
	if _, err := os.Lstat(entry); err == nil || exists(filepath.Join(vl.live(), volume)) {
		return nil
	}
	from, err := vl.host.StateDirs.Find(volume)
	if from == "" && err == nil {
		return nil
	}
	if err := vl.replicator.store.Volumes().MakeRoot(); err != nil {
		return err
	}
	if vl.next.Load().GetUnwanted() {
		return errStaysPlain
	}
	err = cmp.Or(err, vl.host.StateDirs.CheckOnlySharers(volume))
	if err := cmp.Or(err, vl.replicator.checkNoContainer(volume), os.RemoveAll(coming)); err != nil {
		return err
	}
	stamp, err := changeStamp(from)
	if err == nil {
		err = vl.copyIn(p, from, coming)
	}
	if err == nil {
		err = vl.linkState(volume, from, stamp)
	}
	if err != nil && !vl.linked(volume) {
		return errors.Join(err, os.RemoveAll(coming))
	}
	return err
}

func (vl *volumeLinks) linkState(volume, from string, stamp int64) error {
	if err := vl.checkAdoptable(volume); err != nil {
		return err
	}
	if now, err := changeStamp(from); err != nil || now != stamp { // as by a timer's job
		return cmp.Or(err, errors.New("it was written to while it was copied"))
	}
	if err := os.WriteFile(vl.stateStampFile(volume), strconv.AppendInt(nil, stamp, 10), 0o600); err != nil {
		return err
	}
	return vl.link(volume)
}

// removeCopiedState follows bringInState. A directory that stays is set aside at the unit's start.
func (vl *volumeLinks) removeCopiedState(volume string) {
	copied, err := os.ReadFile(vl.stateStampFile(volume))
	if err != nil {
		return
	}
	dirs := vl.host.StateDirs
	if from, failed := dirs.Find(volume); from != "" && failed == nil && dirs.CheckOwn(volume) == nil {
		if now, failed := changeStamp(from); failed == nil && strconv.FormatInt(now, 10) == string(copied) {
			err = dirs.Remove(volume, from)
		}
	}
	if err := errors.Join(err, os.Remove(vl.stateStampFile(volume))); err != nil {
		vl.replicator.log.Warn("a directory was not deleted after its copy into the pool", "volume", volume, "error", err)
	}
}

package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

const (
	// partPrefix begins the names of the parts' snapshots.
	partPrefix = "part-"
	// resultsMax is how many parts are remembered for operators who still wait for other primaries.
	resultsMax = 16
)

var errPartReplaced = errors.New("a later backup of its application has taken its place")

// setBackups is a primary's side of the protocol of package setbackup. The dataset's lock guards it.
type setBackups struct {
	parts []*backupPart // the oldest first

	reservedBy    string // the ID of a round
	reservedUntil time.Time

	asking   bool      // a call for a round is under way
	served   bool      // a round has taken a snapshot since that call began
	askAt    time.Time // no such call is made before
	owed     bool      // the last backup had to do without the set, so a round is to follow
	actAlone bool      // the backup that is due gets no round
}

// backupPart is a dataset's part in a backup of its set: a snapshot that is sent once the other primaries
// have theirs, and the dataset's earlier job has ended.
type backupPart struct {
	setbackup.Take
	source   string // the subvolume to send
	began    time.Time
	released chan struct{}
	cancel   context.CancelCauseFunc
	done     chan struct{}

	// The dataset's lock guards these until done is closed.
	sending, ended bool
	made           api.VolumeBackups
	err            error
}

func (s *setBackups) find(id string) *backupPart {
	for _, part := range s.parts {
		if part.Attempt == id {
			return part
		}
	}
	return nil
}

func (s *setBackups) unsent() []*backupPart {
	return slices.DeleteFunc(slices.Clone(s.parts), func(part *backupPart) bool { return part.ended })
}

// add drops a scheduled part that still waits, so that snapshots don't pile up behind a slow upload.
func (s *setBackups) add(next *backupPart) {
	for _, part := range s.unsent() {
		if !part.Requested && !part.sending {
			part.cancel(errPartReplaced)
		}
	}
	s.parts = slices.DeleteFunc(s.parts, func(part *backupPart) bool { return part.ended && !part.Requested })
	if len(s.parts) >= resultsMax && s.parts[0].ended {
		s.parts = s.parts[1:]
	}
	s.parts = append(s.parts, next)
	s.served = true
	s.owed = false
	s.actAlone = false
}

// askForRound asks the cluster to back up the dataset's set. The lock is held.
func (d *dataset) askForRound(ctx context.Context, due bool) {
	s := &d.setBackups
	s.asking = true
	s.served = false
	question := setbackup.Question{Volume: d.order.Volumes[0]}
	d.replicator.workers.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, setbackup.RoundMax)
		defer cancel()
		answer, err := rpc.Do(ctx, d.replicator.control, setbackup.BeginCall, question)
		defer hook.Signal(d.wake)
		d.mu.Lock()
		defer d.mu.Unlock()
		s.asking = false
		s.askAt = time.Now().Add(setbackup.BusyPause)
		switch {
		case s.served:
		case answer.Alone:
			s.actAlone = due
			s.owed = false
		case err != nil:
			if due {
				d.replicator.log.Warn("backup begins without the rest of its application", "dataset", d.name, "error", err)
			}
			s.actAlone = due
			s.owed = true
			s.askAt = time.Now().Add(backupRetryMin)
		}
	})
}

// checkInvitation returns why the dataset can't take part in a round now. The lock is held.
func (d *dataset) checkInvitation(in setbackup.Invitation) error {
	if err := d.checkWritable(); err != nil {
		return err
	}
	isRequested := func(part *backupPart) bool { return part.Requested }
	switch {
	case in.Attempt == "":
		return errNoRequestID()
	case d.order.Backup == nil, in.Volume != "" && !slices.Contains(d.order.Volumes, in.Volume):
		return api.Conflict("it has no order to back up the volume; try again")
	case in.Requested && slices.ContainsFunc(d.setBackups.unsent(), isRequested):
		return api.Conflict("an earlier backup is still under way; try again afterwards")
	case in.Volume != "": // an operator has named it
		return nil
	case !d.order.inUse || d.mayBeDeposed():
		return api.Conflict("the volume's unit is not loaded there, or is fenced")
	case d.isLockedByOperation():
		return api.Conflict("an operation is changing the volume; see clusterctl volume operations")
	}
	return nil
}

func (d *dataset) offerForSet(_ context.Context, in setbackup.Invitation) (setbackup.Offer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &d.setBackups
	if part := s.find(in.Attempt); part != nil {
		return setbackup.Offer{Taken: true, Volumes: part.covered(d.order.GetVolumes())}, nil
	}
	if err := d.checkInvitation(in); err != nil {
		return setbackup.Offer{}, err
	}
	if now := time.Now(); !now.Before(s.reservedUntil) {
		s.reservedBy = in.Attempt
		s.reservedUntil = now.Add(setbackup.RoundMax)
	}
	offer := setbackup.Offer{Asks: s.asking && !s.served, Busy: s.reservedBy != in.Attempt}
	for _, volume := range d.order.Volumes {
		// A volume that waits for its restore is not sent, but no backup is complete without it.
		_, isHeld := d.holds.report.GetHeld()[volume]
		if volume == in.Volume || isHeld || d.needsBackups(volume) {
			offer.Volumes = append(offer.Volumes, volume)
		}
	}
	return offer, nil
}

// covered returns those of some volumes that the part's mark names; all, if it has no mark.
func (part *backupPart) covered(volumes []string) []string {
	return slices.DeleteFunc(slices.Clone(volumes), func(volume string) bool {
		return part.Mark.Volumes != nil && !slices.Contains(part.Mark.Volumes, volume)
	})
}

// takeForSet takes the snapshot at once, also during another job.
func (d *dataset) takeForSet(ctx context.Context, in setbackup.Take) (setbackup.Taken, error) {
	ctx, cancel := context.WithTimeout(ctx, setbackup.TakeWait)
	defer cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkInvitation(in.Invitation); err != nil {
		return setbackup.Taken{}, err
	}
	part := &backupPart{Take: in, began: time.Now(), released: make(chan struct{}, 1), done: make(chan struct{})}
	part.source = d.backupPath(partPrefix + d.newHistory())
	err := os.MkdirAll(d.backupPath(""), 0o700)
	if err == nil {
		err = d.despiteLimit(func() error { return d.host.Snapshot(d.live(), part.source) })
	}
	// If the round has given up, the others are sending, and this snapshot is not of their instant.
	if err := cmp.Or(err, ctx.Err()); err != nil {
		d.backups.tidy = false
		return setbackup.Taken{}, api.Conflict("take a snapshot: %s", oneLine(err))
	}
	sending, interrupt := context.WithCancelCause(context.WithoutCancel(ctx))
	part.cancel = interrupt
	earlier := d.setBackups.unsent()
	d.setBackups.add(part)
	d.replicator.workers.Go(func() {
		made, err := d.sendPart(sending, part, earlier)
		d.endPart(part, made, err)
	})
	return setbackup.Taken{Time: part.began}, nil
}

// sendPart waits for the earlier parts, since the repository takes the last one sent for the latest.
func (d *dataset) sendPart(ctx context.Context, part *backupPart, earlier []*backupPart) (api.VolumeBackups, error) {
	select {
	case <-part.released:
	case <-time.After(setbackup.RoundMax):
	case <-ctx.Done():
	case <-d.replicator.stopping:
		part.cancel(errBackupInterrupted)
	}
	for _, other := range earlier {
		select {
		case <-other.done:
		case <-ctx.Done():
		}
	}
	volumes := part.covered(d.next.Load().GetVolumes())
	if ctx.Err() != nil || len(volumes) == 0 {
		return api.VolumeBackups{}, cmp.Or(context.Cause(ctx), errBackupInterrupted)
	}
	ctx, job, err := d.awaitBackupJob(ctx, volumes[0])
	if err != nil {
		return api.VolumeBackups{}, err
	}
	defer d.finishBackupJob(job)
	d.mu.Lock()
	part.sending = true
	d.mu.Unlock()
	return d.backUp(ctx, job.order, part)
}

func (d *dataset) endPart(part *backupPart, made api.VolumeBackups, err error) {
	part.cancel(nil)
	d.mu.Lock()
	defer d.mu.Unlock()
	part.made = made
	part.ended = true
	if err != nil {
		part.err = api.Conflict("%s", oneLine(err))
	}
	if d.removeSentParts() != nil {
		d.backups.tidy = false // tendBackups tries again, and logs
	}
	close(part.done)
	hook.Signal(d.wake)
}

func (d *dataset) sendForSet(ctx context.Context, in setbackup.Send) (api.VolumeBackups, error) {
	d.mu.Lock()
	if d.setBackups.reservedBy == in.Attempt {
		d.setBackups.reservedUntil = time.Time{}
	}
	part := d.setBackups.find(in.Attempt)
	d.mu.Unlock()
	if part != nil {
		hook.Signal(part.released)
	}
	switch {
	case !in.Wait:
		return api.VolumeBackups{}, nil
	case part == nil:
		return api.VolumeBackups{}, api.Conflict("it took no snapshot with the others, or has restarted since; try again")
	}
	select {
	case <-part.done:
		return part.made, part.err
	case <-time.After(slowAnswerMax):
	case <-ctx.Done():
	}
	return d.backupUnderWay(), nil
}

// removeSentParts deletes the snapshots that no part needs, also those from before a crash. The lock is held.
func (d *dataset) removeSentParts() (failed error) {
	entries, _ := os.ReadDir(d.backupPath("")) // a dataset without backups lacks the directory
	unsent := d.setBackups.unsent()
	for _, e := range entries {
		path := d.backupPath(e.Name())
		isNeeded := slices.ContainsFunc(unsent, func(part *backupPart) bool { return part.source == path })
		if strings.HasPrefix(e.Name(), partPrefix) && !isNeeded {
			failed = errors.Join(failed, d.host.Delete(path))
		}
	}
	return failed
}

// completeBackups returns the IDs of a volume's backups that the rest of its set has, too.
func (k *replicator) completeBackups(ctx context.Context, volume string) ([]string, error) {
	complete, err := rpc.Do(ctx, k.control, setbackup.CompleteCall, setbackup.Question{Volume: volume})
	if err != nil {
		return nil, fmt.Errorf("find the complete backups of the application of %s: %w", volume, err)
	}
	return complete.IDs, nil
}

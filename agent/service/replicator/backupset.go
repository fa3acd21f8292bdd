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

// setBackups is a primary's side of the protocol of package setbackup.
// It backs up all datasets of an application at one instant.
type setBackups struct {
	*datasetEnv
	layout
	dataset backupSource
	limit   *quota
	backups *backups
	holds   *holds

	// The dataset's lock guards the rest.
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
func (s *setBackups) askForRound(ctx context.Context, due bool) {
	s.asking = true
	s.served = false
	question := setbackup.Question{Volume: s.dataset.appliedOrder().Volumes[0]}
	s.replicator.workers.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, setbackup.RoundMax)
		defer cancel()
		answer, err := rpc.Do(ctx, s.replicator.control, setbackup.BeginCall, question)
		defer hook.Signal(s.wake)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.asking = false
		s.askAt = time.Now().Add(setbackup.BusyPause)
		switch {
		case s.served:
		case answer.Alone:
			s.actAlone = due
			s.owed = false
		case err != nil:
			if due {
				s.replicator.log.Warn("backup begins without the rest of its application", "dataset", s.name, "error", err)
			}
			s.actAlone = due
			s.owed = true
			s.askAt = time.Now().Add(backupRetryMin)
		}
	})
}

// checkInvitation returns why the dataset can't take part in a round now. The lock is held.
func (s *setBackups) checkInvitation(in setbackup.Invitation) error {
	if err := s.dataset.checkWritable(); err != nil {
		return err
	}
	o := s.dataset.appliedOrder()
	isRequested := func(part *backupPart) bool { return part.Requested }
	switch {
	case in.Attempt == "":
		return errNoRequestID()
	case o.Backup == nil, in.Volume != "" && !slices.Contains(o.Volumes, in.Volume):
		return api.Conflict("it has no order to back up the volume; try again")
	case in.Requested && slices.ContainsFunc(s.unsent(), isRequested):
		return api.Conflict("an earlier backup is still under way; try again afterwards")
	case in.Volume != "": // an operator has named it
		return nil
	case !o.inUse || s.dataset.mayBeDeposed():
		return api.Conflict("the volume's unit is not loaded there, or is fenced")
	case s.backups.isLockedByOperation():
		return api.Conflict("an operation is changing the volume; see clusterctl volume operations")
	}
	return nil
}

func (s *setBackups) offerForSet(_ context.Context, in setbackup.Invitation) (setbackup.Offer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if part := s.find(in.Attempt); part != nil {
		return setbackup.Offer{Taken: true, Volumes: part.covered(s.dataset.appliedOrder().GetVolumes())}, nil
	}
	if err := s.checkInvitation(in); err != nil {
		return setbackup.Offer{}, err
	}
	if now := time.Now(); !now.Before(s.reservedUntil) {
		s.reservedBy = in.Attempt
		s.reservedUntil = now.Add(setbackup.RoundMax)
	}
	offer := setbackup.Offer{Asks: s.asking && !s.served, Busy: s.reservedBy != in.Attempt}
	for _, volume := range s.dataset.appliedOrder().Volumes {
		// A volume that waits for its restore is not sent, but no backup is complete without it.
		_, isHeld := s.holds.report.GetHeld()[volume]
		if volume == in.Volume || isHeld || s.backups.needsBackups(volume) {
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
func (s *setBackups) takeForSet(ctx context.Context, in setbackup.Take) (setbackup.Taken, error) {
	ctx, cancel := context.WithTimeout(ctx, setbackup.TakeWait)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkInvitation(in.Invitation); err != nil {
		return setbackup.Taken{}, err
	}
	part := &backupPart{Take: in, began: time.Now(), released: make(chan struct{}, 1), done: make(chan struct{})}
	part.source = s.backupPath(partPrefix + s.newHistory())
	err := os.MkdirAll(s.backupPath(""), 0o700)
	if err == nil {
		err = s.limit.despiteLimit(func() error { return s.host.Snapshot(s.live(), part.source) })
	}
	// If the round has given up, the others are sending, and this snapshot is not of their instant.
	if err := cmp.Or(err, ctx.Err()); err != nil {
		s.backups.tidy = false
		return setbackup.Taken{}, api.Conflict("take a snapshot: %s", oneLine(err))
	}
	sending, interrupt := context.WithCancelCause(context.WithoutCancel(ctx))
	part.cancel = interrupt
	earlier := s.unsent()
	s.add(part)
	s.replicator.workers.Go(func() {
		made, err := s.sendPart(sending, part, earlier)
		s.endPart(part, made, err)
	})
	return setbackup.Taken{Time: part.began}, nil
}

// sendPart waits for the earlier parts, since the repository takes the last one sent for the latest.
func (s *setBackups) sendPart(ctx context.Context, part *backupPart, earlier []*backupPart) (api.VolumeBackups, error) {
	select {
	case <-part.released:
	case <-time.After(setbackup.RoundMax):
	case <-ctx.Done():
	case <-s.replicator.stopping:
		part.cancel(errBackupInterrupted)
	}
	for _, other := range earlier {
		select {
		case <-other.done:
		case <-ctx.Done():
		}
	}
	volumes := part.covered(s.next.Load().GetVolumes())
	if ctx.Err() != nil || len(volumes) == 0 {
		return api.VolumeBackups{}, cmp.Or(context.Cause(ctx), errBackupInterrupted)
	}
	ctx, job, err := s.backups.awaitBackupJob(ctx, volumes[0])
	if err != nil {
		return api.VolumeBackups{}, err
	}
	defer s.backups.finishBackupJob(job)
	s.mu.Lock()
	part.sending = true
	s.mu.Unlock()
	return s.backups.backUp(ctx, job.order, part)
}

func (s *setBackups) endPart(part *backupPart, made api.VolumeBackups, err error) {
	part.cancel(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	part.made = made
	part.ended = true
	if err != nil {
		part.err = api.Conflict("%s", oneLine(err))
	}
	if s.removeSentParts() != nil {
		s.backups.tidy = false // tendBackups tries again, and logs
	}
	close(part.done)
	hook.Signal(s.wake)
}

func (s *setBackups) sendForSet(ctx context.Context, in setbackup.Send) (api.VolumeBackups, error) {
	s.mu.Lock()
	if s.reservedBy == in.Attempt {
		s.reservedUntil = time.Time{}
	}
	part := s.find(in.Attempt)
	s.mu.Unlock()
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
	return s.backups.backupUnderWay(), nil
}

// removeSentParts deletes the snapshots that no part needs, also those from before a crash. The lock is held.
func (s *setBackups) removeSentParts() (failed error) {
	entries, _ := os.ReadDir(s.backupPath("")) // a dataset without backups lacks the directory
	unsent := s.unsent()
	for _, e := range entries {
		path := s.backupPath(e.Name())
		isNeeded := slices.ContainsFunc(unsent, func(part *backupPart) bool { return part.source == path })
		if strings.HasPrefix(e.Name(), partPrefix) && !isNeeded {
			failed = errors.Join(failed, s.host.Delete(path))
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

package replicator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// lookupMax is how long one attempt waits for a repository that does not answer.
	lookupMax = time.Minute
	// lookupRestartWait takes its place for a unit that was running with the volume. That unit could
	// have written at any time, so a long outage would protect nothing.
	lookupRestartWait = 10 * time.Second
	// lookupSecretWait is how long a lookup waits for a secret whose own unit is not starting.
	lookupSecretWait = 2 * backupOrderWait
)

// lookup is the search for the backups of a new volume's name. The dataset's lock guards it.
type lookup struct {
	lookupResult
	running     bool
	began       time.Time
	triedWith   time.Time // when the secret of the last attempt was written
	retryAt     time.Time
	retryAfter  time.Duration
	secretUntil time.Time // when it fails without its secret; zero: no unit is here yet
}

type lookupResult struct {
	answered      bool
	latestUnixMs  int64  // 0: the repository has no backup of that name
	failure       string // of the last attempt
	wrongPassword bool   // that failure shows that there is a repository
	newSecret     bool   // an attempt with another secret has failed
}

// lookupResult forgets a failure once the secret has changed.
func (h *holds) lookupResult(o order, volume string) lookupResult {
	l := h.lookups[volume]
	if l == nil || o.Backup == nil {
		return lookupResult{}
	}
	if l.failure != "" && !h.secrets.secretTime(o.backupOf(volume)).Equal(l.triedWith) {
		l = &lookup{lookupResult: lookupResult{newSecret: true}}
		h.lookups[volume] = l
	}
	result := l.lookupResult
	isSlow := l.running && time.Since(l.began) >= lookupRestartWait
	if isSlow && result.failure == "" && h.wasRunning[volume] {
		result.failure = errNoAnswerIn(lookupRestartWait).Error()
	}
	return result
}

func errNoAnswerIn(wait time.Duration) error {
	return fmt.Errorf("the repository did not answer in %v", wait)
}

// noteRunningVolumes sets holds.wasRunning. It looks once for each volume, before the order is followed.
func (h *holds) noteRunningVolumes(o order) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.wasRunning
	h.wasRunning = nil
	if o.GetBackup() == nil || !h.isPrimary(o) {
		return
	}
	h.wasRunning = map[string]bool{}
	for _, volume := range o.Volumes {
		was, isKnown := known[volume]
		if !isKnown && !exists(h.holdFile(volume)) { // the container of a held volume only waits
			was = h.isRunningWith(o, volume)
		}
		h.wasRunning[volume] = was
	}
}

// isRunningWith also counts a unit that is between two runs: the update that brings Backup= may stop
// its container before the order arrives. A new unit becomes a user only after the order is followed.
func (h *holds) isRunningWith(o order, volume string) bool {
	writes := func(u unit.Name) bool { return !unit.MakesVolume(u) }
	if o.inUse && slices.ContainsFunc(o.users, writes) && exists(h.replicator.store.Volumes().Entry(volume)) {
		return true
	}
	var inUse *inUseError
	return errors.As(h.replicator.checkNoContainer(volume), &inUse)
}

// beginLookups asks each repository once for all the volumes whose lookups are due.
func (h *holds) beginLookups(ctx context.Context, o order) {
	if h.lookups == nil {
		h.lookups = map[string]*lookup{}
	}
	bySecret := map[string][]string{}
	for _, volume := range slices.AppendSeq(slices.Clone(h.report.Checking), maps.Keys(h.report.Unchecked)) {
		if h.lookups[volume] == nil {
			h.lookups[volume] = &lookup{}
		}
		if l := h.lookups[volume]; l.isDue() && h.isNew(volume) && !h.awaitsSecret(o, volume, l) {
			secret := o.Backup.For(volume).Secret
			bySecret[secret] = append(bySecret[secret], volume)
		}
	}
	for _, volumes := range bySecret {
		repository, lookups := o.backupOf(volumes[0]), map[string]*lookup{}
		for _, volume := range volumes {
			l := h.lookups[volume]
			l.began = time.Now()
			l.running, l.triedWith, lookups[volume] = true, h.secrets.secretTime(o.backupOf(volume)), l
		}
		h.replicator.workers.Go(func() { h.lookUp(ctx, repository, lookups) })
	}
}

func (l *lookup) isDue() bool { return !l.running && !time.Now().Before(l.retryAt) }

// awaitsSecret says that a volume's secret may still be on its way.
func (h *holds) awaitsSecret(o order, volume string, l *lookup) bool {
	switch own := o.backupOf(volume); {
	case exists(h.secrets.secretFile(own)), slices.Contains(o.starters, own.Backup.Unit):
		return false
	case !o.inUse:
		return true
	case l.secretUntil.IsZero():
		l.secretUntil = time.Now().Add(lookupSecretWait)
	}
	return time.Now().Before(l.secretUntil)
}

func (h *holds) lookUp(ctx context.Context, repository order, lookups map[string]*lookup) {
	var latest map[string]int64
	err := h.secrets.withCurrentSecrets(ctx, repository, func(ctx context.Context) (err error) {
		latest, err = h.latestBackups(ctx, repository)
		return err
	})
	if ctx.Err() != nil { // the service stops, which says nothing of the repository
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for volume, l := range lookups {
		l.running, l.lookupResult = false, lookupResult{answered: err == nil, latestUnixMs: latest[volume]}
		if err != nil {
			h.replicator.log.Warn("new volume not checked for backups", "volume", volume, "error", err)
			l.failure, l.retryAfter = oneLine(err), backoff.Double(l.retryAfter, backupRetryMin, backupRetryMax)
			l.retryAt, l.wrongPassword = time.Now().Add(l.retryAfter), restic.IsWrongPassword(err)
		}
	}
	hook.Signal(h.wake)
}

// latestBackups returns the time of each volume's latest backup, in Unix milliseconds.
func (h *holds) latestBackups(ctx context.Context, repository order) (map[string]int64, error) {
	repo, err := h.secrets.repository(repository)
	if err != nil {
		return nil, err
	}
	repo.CacheDir = h.replicator.listCacheDir() // the dataset may be removed meanwhile
	repo.Urgent = true
	ctx, cancel := context.WithTimeoutCause(ctx, lookupMax, errNoAnswerIn(lookupMax))
	defer cancel()
	all, err := repo.SnapshotsIfAny(ctx, restic.Opening{Machine: h.replicator.machine, Ask: h.replicator.reportSighting})
	latest := map[string]int64{}
	for _, s := range all {
		if !s.IsEmpty() || latest[s.Volume()] != 0 { // a volume that was always empty has nothing to restore
			latest[s.Volume()] = s.Instant().UnixMilli()
		}
	}
	return latest, err
}

package replicator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const (
	// tidyEvery is how often a pool that stays short is measured.
	tidyEvery = 10 * time.Second
	// reclaimMax bounds the wait for deleted subvolumes: a program may keep one open.
	reclaimMax = 30 * time.Second
	// thinnedFor is how long deleted snapshots are reported and declined, unless there is room for them again.
	thinnedFor = 24 * time.Hour
	// parentsWait is how long a full pool keeps the parent of an increment for a standby that fails.
	parentsWait = time.Minute
)

// pressure is the state of a pool that is or was short of space. A published one is not changed.
type pressure struct {
	short        bool
	largest      string // the dataset
	largestTakes string
	isSmall      bool // all datasets together take so little that deleting their data would not help
	namedAt      time.Time
	thinned      []string // the paths of the snapshots that were deleted
	thinnedBytes int64
	thinnedAt    time.Time
}

// tendSpace deletes snapshots while room is short, and gives back what the pool no longer needs.
// It runs beside maintain, since the pool must be able to grow meanwhile.
func (k *replicator) tendSpace(ctx context.Context) {
	var state pressure
	var nextAt time.Time
	var failed error
	for backoff.Sleep(ctx, untilRound()) {
		k.host.Yield("pool room")
		k.opening.Lock()
		p := k.pool
		k.opening.Unlock()
		if p == nil {
			continue
		}
		room, err := p.FreeSpace()
		if becameShort := room < space.LowBytes && !state.short; time.Now().Before(nextAt) && !becameShort {
			if failed == nil { // a fast writer could fill the disk before the next turn
				failed = k.giveBack(ctx, p)
			}
			continue
		}
		began := time.Now()
		if err == nil {
			err = k.relieve(ctx, p, &state, room)
		}
		k.pressure.Store(new(state))
		pause := max(tidyEvery, 4*time.Since(began))
		p.SetDemand(k.demand())
		shrunk, stuck := p.Shrink(ctx)
		if shrunk {
			pause = 0
		} else if stuck != nil { // it may have moved much data in vain
			pause = max(pause, measuringShare*time.Since(began))
		}
		if err = errors.Join(err, stuck, p.TidyQuotas()); err != nil && failed == nil && ctx.Err() == nil {
			k.log.Warn("space in the pool not freed", "error", err)
		}
		failed, nextAt = err, time.Now().Add(pause)
	}
}

// giveBack shrinks the pool if it has more than its share.
func (k *replicator) giveBack(ctx context.Context, p host.Pool) error {
	_, err := p.Shrink(ctx)
	if err != nil {
		k.log.Warn("space in the pool not freed", "error", err)
	}
	return err
}

func reclaim(ctx context.Context, p host.Pool) (roomBytes int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, reclaimMax)
	defer cancel()
	if err := p.Reclaim(ctx); err != nil && ctx.Err() == nil {
		return 0, err
	}
	return p.FreeSpace()
}

// relieve brings the state up to date, and deletes snapshots if the pool is short of space.
func (k *replicator) relieve(ctx context.Context, p host.Pool, state *pressure, roomBytes int64) (err error) {
	if state.short = roomBytes < space.LowBytes; state.short {
		if roomBytes, err = reclaim(ctx, p); err != nil { // what is deleted already may be enough
			return err
		}
	}
	if state.short = roomBytes < space.LowBytes; !state.short {
		if roomBytes >= space.LowBytes*5/4+state.thinnedBytes || len(state.thinned) > 0 && time.Since(state.thinnedAt) >= thinnedFor {
			*state = pressure{}
		}
		return nil
	}
	k.pressure.Store(new(*state)) // from now on, automatic snapshots are declined
	k.mu.Lock()
	datasets := maps.Clone(k.datasets)
	k.mu.Unlock()
	names := slices.Sorted(maps.Keys(datasets))
	usages, frees := make([]usage, len(names)), make([][]int64, len(names))
	for i, name := range names {
		var failed error
		usages[i], failed = datasets[name].measure(ctx)
		frees[i], err = usages[i].frees, errors.Join(err, failed)
	}
	isAny := func(n int) bool { return n > 0 }
	p.Take(ctx, space.LowBytes-roomBytes, slices.ContainsFunc(space.Thin(frees, space.LowBytes-roomBytes), isAny))
	if taken, failed := p.FreeSpace(); failed == nil && taken > roomBytes { // images give way before snapshots
		roomBytes = taken
	}
	if roomBytes >= space.LowBytes {
		state.short = false
		return err
	}
	counts := space.Thin(frees, space.LowBytes-roomBytes)
	thins := slices.ContainsFunc(counts, isAny)
	state.nameLargest(names, usages, thins)
	state.isSmall = err == nil && totalBytes(usages) < space.WorthBytes
	for i, name := range names {
		if thins {
			err = errors.Join(err, datasets[name].thin(state, usages[i], counts[i]))
		} else if roomBytes < space.LowBytes/2 && usages[i].parentBytes >= space.LowBytes/4 {
			err = errors.Join(err, datasets[name].sender.giveUpParents())
		}
	}
	if !thins {
		return err
	}
	roomBytes, failed := reclaim(ctx, p)
	state.short = roomBytes < space.LowBytes
	return errors.Join(err, failed)
}

func totalBytes(usages []usage) (total int64) {
	for _, u := range usages {
		total += u.DataBytes + u.SnapshotBytes
	}
	return total
}

// nameLargest seldom changes only the figures: each new text is a write to the registry.
func (s *pressure) nameLargest(names []string, usages []usage, isNews bool) {
	most, largest := usage{}, ""
	for i, u := range usages {
		if largest == "" || u.DataBytes+u.SnapshotBytes > most.DataBytes+most.SnapshotBytes {
			most, largest = u, names[i]
		}
	}
	if isNews || largest != s.largest || time.Since(s.namedAt) >= time.Minute {
		s.largest, s.namedAt = largest, time.Now()
		s.largestTakes = fmt.Sprintf("it took %s for data and %s for snapshots", phrase.Size(uint64(most.DataBytes)), phrase.Size(uint64(most.SnapshotBytes)))
	}
}

func (d *dataset) thin(state *pressure, u usage, count int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.historyStore.deleteFromHistory(u.expendable[:count]...); err != nil {
		return err
	}
	for i, s := range u.expendable[:count] {
		d.replicator.log.Warn("snapshot deleted for lack of space", "dataset", d.name, "snapshot", s.String())
		state.thinned, state.thinnedAt = append(state.thinned, d.historyPath(s)), time.Now()
		state.thinnedBytes += u.frees[i]
	}
	return nil
}

// giveUpParents frees the deleted data that is kept only for standbys which are away. They will
// get all data again. A full standby keeps its parent, because only an increment can help it.
func (snd *sender) giveUpParents() error {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	if snd.dataset.checkWritable() != nil {
		return nil
	}
	var away []*standby
	for _, s := range snd.standbys {
		stale := time.Since(s.currentAt) >= parentsWait && time.Since(s.peer.made) >= parentsWait
		failing := s.problem != nil && !s.problemAt.Before(s.heardAt) // or a stream may be under way
		if stale && failing && !s.peer.isFull.Load() {
			away = append(away, s)
		}
	}
	if len(away) == 0 && len(snd.standbys) > 0 {
		return nil
	}
	if _, err := snd.dataset.snapshot(); err != nil {
		return err
	}
	for _, s := range away {
		s.has, s.sending = registry.SnapshotID{}, registry.SnapshotID{}
	}
	snd.inherited = nil
	snd.replicator.log.Warn("parents of increments deleted for lack of space", "dataset", snd.name)
	return snd.pruneSent()
}

// reportSpace needs the lock.
func (d *dataset) reportSpace(r *registry.DatasetReplica) {
	if r.AtLimit = d.limit.reached; d.limit.failed != nil && d.limit.bytes > 0 {
		r.LimitProblem = oneLine(d.limit.failed)
	}
	if p := d.replicator.pressure.Load(); p != nil && p.largest == d.name {
		if r.Pressure = p.largestTakes; len(p.thinned) > 0 {
			r.Pressure += fmt.Sprintf("; automatic snapshots deleted there: %d", len(p.thinned))
		} else if p.isSmall {
			r.Pressure = space.OtherFiles
		}
	}
}

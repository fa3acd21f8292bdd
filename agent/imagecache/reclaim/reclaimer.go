package reclaim

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/retention"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// justPulled is how long a need waits for an image that has just come: its container, or the
	// cluster's record of it, may be about to appear.
	justPulled = 5 * time.Second
	// justUsed is the same for Tend, which is in no hurry.
	justUsed = 10 * time.Minute
	// expireAfter is how long a pulled image stays unused, unless policy.conf has MaxAge=.
	expireAfter = 14 * 24 * time.Hour
	expireEvery = time.Hour
	// roundsMax bounds a need whose estimates are wrong, or whose room others use up.
	roundsMax = 8
	// releaseWait is how long this machine may take to let go of an image that the cluster has given up.
	releaseWait = 15 * time.Second
	// poolWait is how long the pool may take to return room.
	poolWait  = 30 * time.Second
	lookEvery = 50 * time.Millisecond
)

// Config is what a Reclaimer works with. All fields are required.
type Config struct {
	Store *image.Store
	Log   *slog.Logger
	// Rank and GiveUp ask a control machine.
	Rank   func(context.Context, calls.EvictionQuery) (calls.ImageRanking, error)
	GiveUp func(context.Context, calls.EvictionQuery) error
	// Evict runs [retention.Evict] outside clusterd's sandbox, and returns the removed names.
	Evict func(ctx context.Context, refs []string, usedUntil time.Time) ([]string, error)
}

// Reclaimer is made by New.
type Reclaimer struct {
	Config
	measure   func(dir string) (diskspace.Disk, error)
	unitFiles func() [][]byte

	mu        sync.Mutex // held while room is taken, so that two needs don't both take for one lack
	sizes     map[image.Digest]diskspace.Amount
	expiredAt time.Time
}

// New starts nothing.
func New(c Config) *Reclaimer {
	return &Reclaimer{Config: c, measure: diskspace.Measure, unitFiles: retention.UnitFiles}
}

// Take frees the space of a need, as far as anything can give way.
func (r *Reclaimer) Take(ctx context.Context, need diskspace.Need) diskspace.Answer {
	answer, err := r.takeImages(ctx, need)
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("space on the disk not freed", "error", err)
		answer.Problem = err.Error()
	}
	if isWriter := !need.DryRun && !need.ForPool; isWriter && !answer.OutOfReach {
		r.awaitPool(ctx, need) // without the lock: the pool may be asking, too
	}
	return answer
}

func (r *Reclaimer) takeImages(ctx context.Context, need diskspace.Need) (answer diskspace.Answer, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	images, err := r.measure(r.Store.Dir())
	if err != nil {
		return answer, err
	}
	tried := map[string]bool{} // an image that is still here afterwards has come into use
	isSwept := false
	hasWaited := false
	for range roundsMax {
		r.awaitRemovals(ctx)
		disk, err := r.measure(need.Dir)
		isMet := !need.DryRun && disk.Free.Covers(need.Wanted.Max(need.Least))
		if err != nil || isMet || !disk.Is(images) {
			return answer, err
		}
		s, unranked, err := r.survey(ctx, need)
		if err != nil {
			return answer, err
		}
		if unranked != nil {
			answer.Problem = "old releases can't give way: " + unranked.Error()
		}
		if len(s.leaving) > 0 && !hasWaited { // their room is about to come back
			r.awaitRelease(ctx, s.leaving)
			hasWaited = true
			continue
		}
		if need.DryRun {
			answer.Kept = s.total()
			return answer, nil
		}
		s = s.without(func(c candidate) bool { return tried[c.ref] })
		if isSwept {
			s = s.withoutLeftovers()
		}
		next := choose(s, disk, need)
		if len(next.images) == 0 && next.frees == (diskspace.Amount{}) {
			answer.OutOfReach = next.outOfReach
			return answer, nil
		}
		if wait := untilSettled(next.images, justPulled); wait > 0 {
			backoff.Sleep(ctx, wait)
			continue
		}
		if err := r.remove(ctx, next.images, need, "another needs its space"); err != nil {
			return answer, err
		}
		isSwept = true
		for _, c := range next.images {
			tried[c.ref] = true
		}
	}
	return answer, nil
}

// untilSettled returns how long it is until all of some images have been unused for a time. An image
// that the cluster keeps has no need to wait, and a time in the future is from before the clock was set.
func untilSettled(images []candidate, unused time.Duration) (wait time.Duration) {
	for _, c := range images {
		if age := time.Since(c.used); len(c.records) == 0 && age > -time.Second {
			wait = max(wait, unused-age)
		}
	}
	return wait
}

// remove has the cluster give up those of some images that it keeps, and evicts all.
func (r *Reclaimer) remove(ctx context.Context, images []candidate, need diskspace.Need, why string) error {
	var refs, holders []string
	var usedUntil time.Time
	query := calls.EvictionQuery{For: need.Image, Sets: need.Sets}
	for _, c := range images {
		refs = append(refs, c.ref)
		if c.used.After(usedUntil) {
			usedUntil = c.used
		}
		for _, id := range c.records {
			holders = append(holders, retention.HolderPrefix+id)
		}
		if len(c.records) > 0 {
			query.Images = append(query.Images, c.name)
		}
	}
	if len(query.Images) > 0 {
		if err := r.GiveUp(ctx, query); err != nil {
			return fmt.Errorf("give up old images: %w", err)
		}
		r.awaitRelease(ctx, holders)
		usedUntil = r.lastUse(query.Images, usedUntil) // a release counts as a use
	}
	removed, err := r.Evict(ctx, refs, usedUntil)
	for _, ref := range removed {
		r.Log.Info("unused image removed", "image", ref, "reason", why)
	}
	return err
}

// lastUse returns the later of a time and the last use of some images.
func (r *Reclaimer) lastUse(names []string, at time.Time) time.Time {
	for _, name := range names {
		if img, err := r.Store.Resolve(name); err == nil && img.Pulled.After(at) {
			at = img.Pulled
		}
	}
	return at
}

// awaitRelease waits until the machine has followed the withdrawal of its orders. An image that has
// come into use meanwhile was not given up, and stays held.
func (r *Reclaimer) awaitRelease(ctx context.Context, holders []string) {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	for backoff.Sleep(ctx, lookEvery) {
		left, err := r.Store.Holders()
		if err != nil || !slices.ContainsFunc(left, func(holder string) bool { return slices.Contains(holders, holder) }) {
			return
		}
	}
}

// awaitRemovals waits while another process deletes layers: their room is neither kept nor free yet.
func (r *Reclaimer) awaitRemovals(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	for {
		gone, _ := filepath.Glob(filepath.Join(r.Store.Dir(), "tmp", "gone-*")) // the pattern is good
		if len(gone) == 0 || !backoff.Sleep(ctx, lookEvery) {
			return
		}
	}
}

// awaitPool keeps a fast writer from outrunning the pool, which returns its spare room only once the
// disk lacks its reserve.
func (r *Reclaimer) awaitPool(ctx context.Context, need diskspace.Need) {
	ctx, cancel := context.WithTimeout(ctx, poolWait)
	defer cancel()
	for {
		disk, err := r.measure(need.Dir)
		enough := min(need.Least.Bytes+disk.Last().Bytes, diskspace.ReserveBytes(disk.Size.Bytes))
		isOver := err != nil || disk.LentBytes == 0 || disk.Free.Bytes >= enough
		if isOver || !backoff.Sleep(ctx, lookEvery) {
			return
		}
	}
}

// Tend is called every minute. It removes the unused images that have expired, and others from a
// filling disk. If running units are about to fill the disk, it takes space for them.
func (r *Reclaimer) Tend(ctx context.Context) {
	disk, err := r.measure(r.Store.Dir())
	if err == nil {
		err = r.tidy(ctx, disk)
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Warn("unused images not removed", "error", err)
	}
	if !disk.Available().Covers(disk.Last()) {
		r.Take(ctx, diskspace.Need{Dir: r.Store.Dir(), Wanted: disk.Last()})
	}
}

// tidy starts no process unless there is something to remove.
func (r *Reclaimer) tidy(ctx context.Context, disk diskspace.Disk) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	roomy := roomyAmount(disk)
	var expiry time.Time
	if time.Since(r.expiredAt) >= expireEvery {
		r.expiredAt = time.Now()
		expiry = r.dueExpiry()
	}
	if disk.Free.Covers(roomy) && expiry.IsZero() {
		return nil
	}
	s, unranked, err := r.survey(ctx, diskspace.Need{})
	if err != nil {
		return err
	}
	s = s.without(func(c candidate) bool { return len(c.records) > 0 || untilSettled([]candidate{c}, justUsed) > 0 })
	if unranked != nil && !expiry.IsZero() { // after months offline, the present release looks unused, too
		expiry = time.Time{}
		r.expiredAt = time.Now().Add(justUsed - expireEvery)
	}
	expired := slices.DeleteFunc(slices.Clone(s.candidates), func(c candidate) bool { return !c.used.Before(expiry) })
	if len(expired) > 0 {
		return r.remove(ctx, expired, diskspace.Need{}, "it has expired") // the next call looks at the disk again
	}
	if disk.Free.Covers(roomy) {
		return nil
	}
	if next := s.first(roomy.Minus(disk.Free)); next.frees != (diskspace.Amount{}) {
		return r.remove(ctx, next.images, diskspace.Need{}, "the disk is filling")
	}
	return nil
}

// dueExpiry returns the time before which unused images have expired; zero if no image is that old.
func (r *Reclaimer) dueExpiry() time.Time {
	policy, err := image.LoadPolicy(image.SettingsFile(image.PolicyFile))
	if err != nil {
		return time.Time{} // it may ask for a longer time; pulls and doctor report the mistake
	}
	expiry := time.Now().Add(-cmp.Or(policy.MaxAge, expireAfter))
	all, _ := r.Store.List() // those that can't be read don't expire
	if !slices.ContainsFunc(all, func(img *image.Image) bool { return img.Pulled.Before(expiry) }) {
		return time.Time{}
	}
	return expiry
}

package setbackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	answerWait = 10 * time.Second
	// TakeWait is how long a round waits for a snapshot. A later one must not get the mark.
	TakeWait = 20 * time.Second
	// resultWait is above the time after which a primary answers that its backup is under way.
	resultWait = 30 * time.Second
	// RoundMax is above the time from a round's first call to its last.
	RoundMax = 2*answerWait + TakeWait + 5*time.Second
	// BusyPause is the time between attempts to begin a round, while another has the primaries.
	BusyPause = time.Second
)

// ErrNoOffer says that the primary of the round's own volume can't take part, as while an earlier
// backup is under way. It may still be able to make a backup by itself.
var ErrNoOffer = errors.New("the other volumes of its application were not backed up with it")

// Member is a dataset in a round.
type Member struct {
	Dataset string
	Volumes []string    // as the registry has them
	Machine string      // the name of the primary
	Primary *api.Client // nil if Err is set
	Err     error       // why it takes no further part

	offer Offer
	made  api.VolumeBackups
}

// Round is one backup of several datasets. It serves one call of Scheduled or Requested.
type Round struct {
	Members []*Member // in an order that is the same on all control machines
	// Request names the volume that is due or was asked for, which one of the members has.
	Request api.BackupRequest

	requested bool
}

// Scheduled begins the backup that a primary has asked for, unless another round is ahead of it.
func (r *Round) Scheduled(ctx context.Context) error {
	defer release(ctx, r.Members, r.Request.Attempt)
	r.invite(ctx)
	if r.own().offer.Asks && r.hasTurn() {
		r.take(ctx)
	}
	return r.own().Err
}

// Requested begins an operator's backup, or waits a while for its end. The caller repeats the request
// while the answer is UnderWay. Only a failure of the named volume's dataset is an error.
func (r *Round) Requested(ctx context.Context) (api.VolumeBackups, error) {
	r.requested = true
	r.invite(ctx)
	if slices.ContainsFunc(r.Members, func(m *Member) bool { return m.offer.Taken }) {
		return r.collect(ctx)
	}
	switch own := r.own(); {
	case own.Err != nil:
		release(ctx, r.Members, r.Request.Attempt)
		return api.VolumeBackups{}, fmt.Errorf("%w: %w", ErrNoOffer, own.Err)
	case r.hasTurn():
		r.take(ctx)
		release(ctx, r.firstToSend(), r.Request.Attempt)
	default:
		release(ctx, r.Members, r.Request.Attempt)
		backoff.Sleep(ctx, BusyPause)
	}
	return api.VolumeBackups{UnderWay: true}, r.own().Err
}

func (r *Round) own() *Member {
	isOwn := func(m *Member) bool { return slices.Contains(m.Volumes, r.Request.Volume) }
	return r.Members[slices.IndexFunc(r.Members, isOwn)]
}

// firstToSend lets a new repository be created before the others look for it.
func (r *Round) firstToSend() []*Member {
	if r.Request.NewRepository {
		return []*Member{r.own()}
	}
	return r.Members
}

// invitation keeps the choices that are about one volume, or one machine's repository, from the others.
func (r *Round) invitation(m *Member) Invitation {
	if r.requested && m == r.own() {
		return Invitation{r.Request, true}
	}
	return Invitation{api.BackupRequest{Attempt: r.Request.Attempt}, r.requested}
}

func (r *Round) invite(ctx context.Context) {
	each(ctx, r.Members, answerWait, func(ctx context.Context, m *Member) (err error) {
		m.offer, err = rpc.Do(ctx, m.Primary, rpc.At(LocalOfferCall, m.Dataset), r.invitation(m))
		return err
	})
}

// hasTurn says that the round has reserved the first primary that answers.
func (r *Round) hasTurn() bool {
	first := slices.IndexFunc(r.Members, func(m *Member) bool { return m.Err == nil })
	return first >= 0 && !r.Members[first].offer.Busy
}

// expected returns the member's volumes without which the backup is not complete.
func (m *Member) expected() []string {
	if m.Err != nil && len(m.offer.Volumes) == 0 {
		return m.Volumes
	}
	return m.offer.Volumes
}

func (r *Round) take(ctx context.Context) {
	mark := Mark{Instant: time.Now()}
	for _, m := range r.Members {
		mark.Volumes = append(mark.Volumes, m.expected()...)
	}
	slices.Sort(mark.Volumes)
	// A caller that leaves now must not cut the backup in two.
	each(context.WithoutCancel(ctx), r.Members, TakeWait, func(ctx context.Context, m *Member) error {
		if len(m.offer.Volumes) == 0 {
			return nil
		}
		_, err := rpc.Do(ctx, m.Primary, rpc.At(LocalTakeCall, m.Dataset), Take{r.invitation(m), mark})
		return err
	})
}

func release(ctx context.Context, members []*Member, attempt string) {
	each(context.WithoutCancel(ctx), members, answerWait, func(ctx context.Context, m *Member) error {
		// A primary that misses this call goes on after RoundMax.
		_, _ = rpc.Do(ctx, m.Primary, rpc.At(LocalSendCall, m.Dataset), Send{Attempt: attempt})
		return nil
	})
}

func (r *Round) collect(ctx context.Context) (api.VolumeBackups, error) {
	await := func(ctx context.Context, m *Member) (err error) {
		in := Send{Attempt: r.Request.Attempt, Wait: len(m.offer.Volumes) > 0}
		m.made, err = rpc.Do(ctx, m.Primary, rpc.At(LocalSendCall, m.Dataset), in)
		return err
	}
	first := r.firstToSend()
	rest := slices.DeleteFunc(slices.Clone(r.Members), func(m *Member) bool { return slices.Contains(first, m) })
	for _, members := range [][]*Member{first, rest} {
		each(ctx, members, resultWait, await)
		if slices.ContainsFunc(members, func(m *Member) bool { return m.made.UnderWay }) {
			underWay := api.VolumeBackups{UnderWay: true}
			for _, m := range members {
				underWay.Progress = append(underWay.Progress, m.made.Progress...)
			}
			return underWay, nil
		}
	}
	return r.result(), r.own().Err
}

var errHeld = errors.New("it has no data yet, or waits for its restore")

func (r *Round) result() (all api.VolumeBackups) {
	var warnings []string
	for _, m := range r.Members {
		all.Backups = append(all.Backups, m.made.Backups...)
		if m.made.Warning != "" && !slices.Contains(warnings, m.made.Warning) {
			warnings = append(warnings, m.made.Warning)
		}
		lacking := slices.DeleteFunc(slices.Clone(m.expected()), func(volume string) bool {
			return slices.ContainsFunc(m.made.Backups, func(b api.VolumeBackup) bool { return b.Volume == volume })
		})
		if len(lacking) > 0 {
			warnings = append(warnings, fmt.Sprintf("the backup of the application is not complete: it lacks %s: %v",
				strings.Join(lacking, ", "), cmp.Or(m.Err, errHeld)))
		}
	}
	all.Warning = strings.Join(warnings, "; ")
	return all
}

// each makes a call to all members that still take part, at once, and notes their errors.
func each(ctx context.Context, members []*Member, wait time.Duration, call func(context.Context, *Member) error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var calling sync.WaitGroup
	for _, m := range members {
		if m.Err != nil {
			continue
		}
		calling.Go(func() {
			if err := call(ctx, m); err != nil {
				m.Err = fmt.Errorf("machine %s: %w", m.Machine, err)
			}
		})
	}
	calling.Wait()
}

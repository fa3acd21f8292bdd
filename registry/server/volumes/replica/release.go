package replica

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// releaseWait is how long a release waits for its snapshots.
const releaseWait = 20 * time.Second

const (
	// moveWait is how long one call waits for the end of a hand-over, and then for the new primary.
	moveWait      = 5 * time.Second
	moveLookEvery = 250 * time.Millisecond
)

// Release is one that is about to begin.
type Release struct {
	Set, ID       string
	Volumes       func(*status.Snapshot) map[string]bool // that its units name
	NeedsSnapshot bool
}

// setDataset is a dataset that a set uses, and its snapshot.
type setDataset struct {
	status.Dataset
	used  []string // the set's volumes; the others are none of a deployer's business
	taken history.Snapshot
	err   error
}

// datasets includes those of units that the release leaves alone: a new client may migrate their data.
func (r Release) datasets(p *status.Snapshot) (found []*setDataset) {
	all := status.Datasets(p.View)
	if len(all) == 0 {
		return nil
	}
	units, named := p.Apps.Units(r.Set), r.Volumes(p)
	inSet := func(name unit.Name) bool { return slices.Contains(units, name) }
	for _, v := range volumestatus.VolumesOf(p).List("") {
		d := all[v.Name]
		hasData := d.GetStarted() && !d.GetRemoved()
		isUsed := named[v.Name] || !slices.Contains(d.GetUnused(), v.Name) && slices.ContainsFunc(v.Units, inSet)
		if !hasData || !isUsed {
			continue
		}
		i := slices.IndexFunc(found, func(other *setDataset) bool { return other.Name == d.Name })
		if i < 0 {
			i, found = len(found), append(found, &setDataset{Dataset: d})
		}
		found[i].used = append(found[i].used, v.Name)
	}
	return found
}

// eachDataset calls f for all at once, and gives the calls releaseWait.
func eachDataset(ctx context.Context, all []*setDataset, f func(context.Context, *setDataset)) {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	var asking sync.WaitGroup
	for _, d := range all {
		asking.Go(func() { f(ctx, d) })
	}
	asking.Wait()
}

// Snapshot takes a snapshot of each of the set's datasets. Without NeedsSnapshot, a failure is only a
// note: the release may be the repair.
//
// No machine takes a snapshot while a dataset is handed over, so it waits for that. After moveWait it
// returns [api.VolumeMoving], and the caller asks again. current returns the cluster as it is now.
func (r Release) Snapshot(
	ctx context.Context, caller control.Caller, remote *control.Remote, current func() *status.Snapshot,
) (notes []string, err error) {
	moveEnd := time.Now().Add(moveWait)
	retryEnd := moveEnd
	for {
		p := current()
		all := r.datasets(p)
		moving := slices.IndexFunc(all, func(d *setDataset) bool { return d.isHandedOver(p) })
		switch {
		case moving >= 0 && time.Now().Before(moveEnd):
			retryEnd = time.Now().Add(moveWait) // the new primary needs a moment, too
		case moving >= 0 && r.NeedsSnapshot:
			return nil, all[moving].movingError(p, r.Set)
		default:
			r.take(ctx, remote, p, all)
			mayPass := slices.ContainsFunc(all, func(d *setDataset) bool { return d.mayPass(p) })
			if !mayPass || moving >= 0 || !time.Now().Before(retryEnd) {
				return r.conclude(ctx, caller, remote, p, all)
			}
			discard(ctx, remote, p, all) // all are to be of one moment
		}
		if !backoff.Sleep(ctx, moveLookEvery) {
			return nil, ctx.Err()
		}
	}
}

// isHandedOver says that the dataset is between two primaries in a planned move.
func (d *setDataset) isHandedOver(p *status.Snapshot) bool {
	return d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && p.Machine(registry.MachineID(d.Primary)).Reachable()
}

// mayPass says that a working primary has declined the snapshot, as it does just before and after a move.
func (d *setDataset) mayPass(p *status.Snapshot) bool {
	isDeclined := d.err != nil && api.ProblemOf(d.err).Status == http.StatusConflict
	return isDeclined && !d.InElection() && p.Machine(registry.MachineID(d.Primary)).Reachable()
}

func (d *setDataset) movingError(p *status.Snapshot, set string) error {
	const format = "application %s: volume %s is moving to %s; the release has not begun; try again after the move"
	return api.VolumeMoving.Errorf(format, set, strings.Join(d.used, ", "), p.Called(registry.MachineID(d.Successor)))
}

func (r Release) take(ctx context.Context, remote *control.Remote, p *status.Snapshot, all []*setDataset) {
	eachDataset(ctx, all, func(ctx context.Context, d *setDataset) {
		request := api.SnapshotRequest{Release: r.ID}
		primary := registry.MachineID(d.Primary)
		d.taken, d.err = askMachine(ctx, remote, p, d.Dataset, primary, calls.LocalTakeSnapshotCall, request)
	})
}

// discard deletes the snapshots that were taken. Repeated attempts would otherwise displace those of
// earlier releases. One that stays expires.
func discard(ctx context.Context, remote *control.Remote, p *status.Snapshot, all []*setDataset) {
	eachDataset(ctx, all, func(ctx context.Context, d *setDataset) {
		if d.err == nil {
			_, _ = askMachine(ctx, remote, p, d.Dataset, registry.MachineID(d.Primary), calls.LocalDeleteSnapshotCall, d.taken)
		}
	})
}

// conclude turns the failed snapshots into notes, or into the release's refusal.
func (r Release) conclude(
	ctx context.Context, caller control.Caller, remote *control.Remote, p *status.Snapshot, all []*setDataset,
) (notes []string, err error) {
	var failures []string
	for _, d := range all {
		volumes, primary := strings.Join(d.used, ", "), p.Called(registry.MachineID(d.Primary))
		if d.err != nil && caller.IsDeployer() { // the cause may name the volumes of others
			d.err = errors.New("machine " + primary + " did not take it; an operator sees why in clusterctl status")
		}
		if d.err != nil {
			failures = append(failures, fmt.Sprintf("volume %s has no snapshot from before this release: %v", volumes, d.err))
		}
	}
	if len(failures) == 0 || !r.NeedsSnapshot {
		return failures, nil
	}
	discard(ctx, remote, p, all)
	return nil, api.Conflict("application %s: %s; the release has not begun; correct that, or go on without a way back for the data: --allow-no-snapshot", r.Set, strings.Join(failures, "; "))
}

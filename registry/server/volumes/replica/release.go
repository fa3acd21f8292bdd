package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit"
)

// releaseWait is how long a release waits for its snapshots.
const releaseWait = 20 * time.Second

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
	all := p.Datasets()
	if len(all) == 0 {
		return nil
	}
	units, named := p.OfSet(r.Set), r.Volumes(p)
	inSet := func(name unit.Name) bool { return slices.Contains(units, name) }
	for _, v := range p.Volumes("") {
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
func (r Release) Snapshot(call *handler.Request, remote *handler.Remote, p *status.Snapshot) (notes []string, err error) {
	all := r.datasets(p)
	eachDataset(call.Context(), all, func(ctx context.Context, d *setDataset) {
		d.taken, d.err = askMachine(ctx, remote, p, d.Dataset, registry.MachineID(d.Holder), calls.LocalTakeSnapshotCall, api.SnapshotRequest{Release: r.ID})
	})
	var failures []string
	for _, d := range all {
		volumes, holder := strings.Join(d.used, ", "), p.Called(registry.MachineID(d.Holder))
		if d.err != nil && call.Caller.IsDeployer() { // the cause may name the volumes of others
			d.err = errors.New("machine " + holder + " did not take it; an operator sees why in clusterctl status")
		}
		if d.err != nil {
			failures = append(failures, fmt.Sprintf("volume %s has no snapshot from before this release: %v", volumes, d.err))
		}
	}
	if len(failures) == 0 || !r.NeedsSnapshot {
		return failures, nil
	}
	// Repeated attempts would otherwise displace the snapshots of earlier releases.
	eachDataset(call.Context(), all, func(ctx context.Context, d *setDataset) {
		if d.err == nil {
			_, _ = askMachine(ctx, remote, p, d.Dataset, registry.MachineID(d.Holder), calls.LocalDeleteSnapshotCall, d.taken) // one that stays expires
		}
	})
	return nil, api.Conflict("set %s: %s; the release has not begun; correct that, or go on without a way back for the data: --allow-no-snapshot", r.Set, strings.Join(failures, "; "))
}

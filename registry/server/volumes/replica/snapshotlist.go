package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// listWait is how long machines get to list their snapshots.
const listWait = 10 * time.Second

// listing is what is known of one machine's snapshots.
type listing struct {
	api.DatasetSnapshots
	err     error
	machine api.MachineName
	called  string
	report  *registry.DatasetReplica
}

func machineName(p *status.Snapshot, m registry.MachineID) api.MachineName {
	return api.MachineName{Machine: m, Hostname: p.Machine(m).Record.GetHostname()}
}

// snapshotsOf asks all machines of a dataset for the snapshots that have all the volumes.
func (h handlers) snapshotsOf(ctx context.Context, p *status.Snapshot, d status.Dataset, volumes ...string) *api.VolumeSnapshots {
	ctx, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	listings := make([]listing, len(d.Machines()))
	var asking sync.WaitGroup
	for i, id := range d.Machines() {
		m, l := registry.MachineID(id), &listings[i]
		l.machine, l.called, l.report = machineName(p, m), p.Called(m), p.ReplicaReport(d, id)
		asking.Go(func() {
			l.DatasetSnapshots, l.err = askMachine(ctx, h.Remote, p, d, m, calls.LocalSnapshotsCall, api.None{})
		})
	}
	asking.Wait()
	return merge(listings, volumes)
}

// merge lists each snapshot once. The first listing is the primary's.
func merge(listings []listing, volumes []string) *api.VolumeSnapshots {
	list, usable := &api.VolumeSnapshots{Snapshots: []api.VolumeSnapshot{}}, map[string]bool{}
	add := func(all []api.VolumeSnapshot, l listing, name string, s history.Snapshot) []api.VolumeSnapshot {
		i := slices.IndexFunc(all, func(had api.VolumeSnapshot) bool { return had.Name == name })
		if i < 0 {
			i, all = len(all), append(all, api.VolumeSnapshot{Name: name, Snapshot: s, MachineName: l.machine})
		}
		all[i].Copies = append(all[i].Copies, l.machine)
		if !usable[name] && l.err == nil && !slices.Contains(l.report.GetDamagedSnapshots(), name) {
			usable[name], all[i].MachineName = true, l.machine
		}
		return all
	}
	for _, l := range listings {
		if l.err != nil && !listings[0].Complete {
			list.Missing = append(list.Missing, l.err.Error())
		}
		if l.Problem != "" {
			list.Problems = append(list.Problems, fmt.Sprintf("machine %s: %s", l.called, l.Problem))
		}
		for _, s := range l.ByVolume[volumes[0]] {
			same := func(other history.Snapshot) bool { return other.String() == s.String() }
			if !slices.ContainsFunc(volumes, func(volume string) bool { return !slices.ContainsFunc(l.ByVolume[volume], same) }) {
				list.Snapshots = add(list.Snapshots, l, s.String(), s)
			}
		}
		for name, at := range l.kept() {
			list.Kept = add(list.Kept, l, name, history.Snapshot{Taken: at, Kind: history.Kept})
		}
	}
	byName := func(a, b api.VolumeSnapshot) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(list.Snapshots, byName)
	slices.SortFunc(list.Kept, byName)
	return list
}

// kept falls back on the report, which has no times, for a machine that is away.
func (l listing) kept() map[string]time.Time {
	if l.Kept != nil {
		return l.Kept
	}
	reported := map[string]time.Time{}
	for _, path := range l.report.GetKept() {
		reported[history.KeptName(path)] = time.Time{}
	}
	return reported
}

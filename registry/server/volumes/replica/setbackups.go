package replica

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
	"github.com/clusterd/clusterd/unit"
)

// setsOf returns the sets that use a dataset.
func setsOf(p *status.Snapshot, d status.Dataset) (sets []string) {
	for _, name := range slices.Concat(d.Units, d.Users) {
		if set := p.Apps.SetOf(unit.Name(name)); set != "" {
			sets = append(sets, set)
		}
	}
	return sets
}

// withItsSet returns a dataset and the others of its set that have Backup=, by name. Sets that share a
// dataset count as one, so that the answer is the same for each member.
func withItsSet(p *status.Snapshot, own status.Dataset) []status.Dataset {
	sets := setsOf(p, own)
	if len(sets) == 0 {
		return []status.Dataset{own}
	}
	bySet := map[string][]status.Dataset{}
	for volume, d := range status.Datasets(p.View) {
		if volume == d.Volumes[0] && d.Backup != nil && !d.Removed {
			for _, set := range setsOf(p, d) {
				bySet[set] = append(bySet[set], d)
			}
		}
	}
	found := map[string]status.Dataset{own.Name: own}
	for i := 0; i < len(sets); i++ {
		for _, d := range bySet[sets[i]] {
			found[d.Name] = d
			sets = append(sets, setsOf(p, d)...)
		}
		delete(bySet, sets[i])
	}
	return slices.SortedFunc(maps.Values(found), func(a, b status.Dataset) int { return cmp.Compare(a.Name, b.Name) })
}

// PartialNotes warn of a restore that takes only some of a set's volumes with Backup=.
func PartialNotes(p *status.Snapshot, restored []string) []string {
	datasets := status.Datasets(p.View)
	left := map[string]bool{}
	for _, name := range restored {
		own := datasets[name]
		if own.Dataset == nil || len(setsOf(p, own)) == 0 {
			continue
		}
		for _, d := range withItsSet(p, own) {
			for _, volume := range d.Volumes {
				if !slices.Contains(restored, volume) && !slices.Contains(d.Unused, volume) {
					left[volume] = true
				}
			}
		}
	}
	if len(left) == 0 {
		return nil
	}
	return []string{"this restore leaves out " + strings.Join(slices.Sorted(maps.Keys(left)), ", ") +
		" of the same application; if the data must match, restore the whole application with clusterctl restore --set SET"}
}

func (h handlers) newRound(p *status.Snapshot, datasets []status.Dataset, in api.BackupRequest) *setbackup.Round {
	round := &setbackup.Round{Request: in}
	for _, d := range datasets {
		primary := registry.MachineID(d.Primary)
		m := &setbackup.Member{Dataset: d.Name, Machine: p.Called(primary)}
		m.Volumes = slices.DeleteFunc(slices.Clone(d.Volumes), func(volume string) bool {
			return volume != in.Volume && slices.Contains(d.Unused, volume)
		})
		if info := p.Machine(primary); info.Reachable() {
			m.Primary, m.Err = h.Peer(p, primary)
		} else {
			m.Err = api.Conflict("machine %s is %s", m.Machine, info.State)
		}
		round.Members = append(round.Members, m)
	}
	return round
}

// backUpWithSet serves an operator, and so covers the whole set, whatever its schedules. A take-over
// is for the named volume's dataset alone; its primary then asks for a backup of the set.
func (h handlers) backUpWithSet(
	ctx context.Context, p *status.Snapshot, d status.Dataset, in api.BackupRequest,
) (*api.VolumeBackups, error) {
	datasets := withItsSet(p, d)
	if len(datasets) == 1 || in.TakeOver {
		return AskPrimary(ctx, h.Remote, p, d, calls.LocalBackUpCall, in)
	}
	made, roundErr := h.newRound(p, datasets, in).Requested(ctx)
	if !errors.Is(roundErr, setbackup.ErrNoOffer) {
		return &made, roundErr
	}
	alone, err := AskPrimary(ctx, h.Remote, p, d, calls.LocalBackUpCall, in)
	if err != nil {
		return nil, err
	}
	alone.Warning = strings.TrimPrefix(alone.Warning+"; volume "+in.Volume+": "+roundErr.Error(), "; ")
	return alone, nil
}

// findHeld returns the dataset of a volume with Backup= that the calling machine holds.
func findHeld(r *handler.Request, e *control.Env, volume string) (*status.Snapshot, status.Dataset, error) {
	p, err := e.Recent(r.Context())
	if err != nil {
		return nil, status.Dataset{}, err
	}
	d := status.Datasets(p.View)[volume]
	if d.GetBackup() == nil || d.Primary != r.Caller.ID.Name {
		return nil, d, api.Conflict("this machine holds no volume %s with Backup=", volume)
	}
	return p, d, nil
}

// beginSetBackup serves a primary, and so leaves out the datasets that have other times.
func (h handlers) beginSetBackup(r *handler.Request, in setbackup.Question) (*setbackup.Begun, error) {
	p, own, err := findHeld(r, h.Env, in.Volume)
	if err != nil {
		return nil, err
	}
	datasets := withItsSet(p, own)
	if len(datasets) == 1 {
		return &setbackup.Begun{Alone: true}, nil
	}
	datasets = slices.DeleteFunc(datasets, func(d status.Dataset) bool {
		return !slices.Equal(d.Backup.Calendars, own.Backup.Calendars)
	})
	round := h.newRound(p, datasets, api.BackupRequest{Attempt: rand.Text(), Volume: in.Volume})
	return &setbackup.Begun{}, round.Scheduled(r.Context())
}

// completeBackups reads the repositories of the whole set, of which a primary may know only its own.
func (l Lister) completeBackups(
	ctx context.Context, p *status.Snapshot, own status.Dataset, volume string,
) (*setbackup.CompleteBackups, error) {
	queries := map[string]ListQuery{}
	for _, d := range withItsSet(p, own) {
		for _, name := range d.Volumes {
			queries[name] = ListQuery{Secret: d.Backup.For(name).Secret, Dataset: d}
		}
	}
	list := l.ListAll(ctx, p, slices.Collect(maps.Values(queries)))
	catalog := setbackup.Catalog{}
	for _, name := range slices.Sorted(maps.Keys(queries)) {
		backups, err := list(queries[name])
		if err != nil {
			return nil, err
		}
		catalog.Add(name, backups)
	}
	backups, err := list(queries[volume])
	complete := &setbackup.CompleteBackups{}
	isElsewhere := func(member string) bool { return !slices.Contains(own.Volumes, member) }
	for _, b := range backups {
		if b.Volume == volume && catalog.IsComplete(b) && slices.ContainsFunc(catalog.Members(b), isElsewhere) {
			complete.IDs = append(complete.IDs, b.ID)
		}
	}
	return complete, err
}

// ListAll reads all repositories at once, so that one which hangs costs the others no time, and returns
// a function for the result of each query. Each primary is asked for itself, since a directory may be
// another repository on each machine.
func (l Lister) ListAll(
	ctx context.Context, p *status.Snapshot, queries []ListQuery,
) func(ListQuery) ([]backupcalls.Backup, error) {
	type listing struct {
		backups []backupcalls.Backup
		err     error
	}
	key := func(q ListQuery) [2]string { return [2]string{q.Secret, q.Dataset.Primary} }
	lists := map[[2]string]*listing{}
	var asking sync.WaitGroup
	for _, q := range queries {
		if found := new(listing); lists[key(q)] == nil {
			lists[key(q)] = found
			asking.Go(func() { found.backups, found.err = l.List(ctx, p, q) })
		}
	}
	asking.Wait()
	return func(q ListQuery) ([]backupcalls.Backup, error) { return lists[key(q)].backups, lists[key(q)].err }
}

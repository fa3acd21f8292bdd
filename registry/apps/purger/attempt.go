package purger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// attempt is one try to delete all that is left of a set.
type attempt struct {
	Purger
	judge  purge.Judge
	record *registry.Purge // as it is to be stored

	obstacle string             // the first that may pass by itself, or that needs a repair
	absent   registry.MachineID // the first machine that is needed, and out of reach
	isBehind bool               // something was deleted, which the snapshot still has
}

// Continue makes one attempt to delete all that is left of an application whose purge has begun. It records
// what holds the purge up. Only the leader calls it, with a fresh snapshot.
func (h Purger) Continue(ctx context.Context, p *status.Snapshot, set string) error {
	rec, exists := p.View.Get(registry.PurgeKey(set))
	if !exists {
		return nil
	}
	stored, err := registry.Decode[registry.Purge](rec)
	if err != nil {
		return err
	}
	a := &attempt{Purger: h, judge: h.judge(p, set, stored), record: proto.CloneOf(stored)}
	if _, isBack := p.View.Get(registry.SetKey(set)); isBack {
		return a.end(ctx, "is no longer being purged: it has been applied again")
	}
	if stored.Epoch != purge.EpochOf(p.View) {
		return a.end(ctx, "is no longer being purged: the cluster was restored; to go on: clusterctl destroy --purge --set "+set)
	}
	var spared []appcalls.PurgeItem
	a.record.Contents, spared = a.judge.Divide()
	for _, item := range spared {
		a.keep(item)
	}
	a.deleteAll(ctx)
	if a.obstacle == "" && a.absent == "" && !a.isBehind {
		return a.finish(ctx)
	}
	a.record.Obstacle = clip(a.obstacle)
	a.record.AbsentMachine = ""
	if a.obstacle == "" && !a.isBehind {
		a.record.Obstacle = fmt.Sprintf("%s is %s", p.Called(a.absent), p.Machine(a.absent).State)
		a.record.AbsentMachine = string(a.absent)
	}
	if proto.Equal(a.record, stored) {
		return nil
	}
	return a.commit(ctx, nil, registry.Op{Key: rec.Key, Value: registry.Encode(a.record)})
}

// commit writes if the purge, the set and some further keys are as the attempt has seen them.
func (a *attempt) commit(ctx context.Context, unchanged []string, ops ...registry.Op) error {
	t := about(a.judge.View, a.judge.Set, ops...)
	for _, key := range unchanged {
		t.preconditions = append(t.preconditions, a.judge.View.Unchanged(key))
	}
	_, err := a.Commit(ctx, t.preconditions, t.ops)
	return err
}

func (a *attempt) end(ctx context.Context, news string) error {
	if err := a.commit(ctx, nil, deletion(registry.PurgeKey(a.judge.Set))); err != nil {
		return err
	}
	a.event(a.judge.Set, news)
	return nil
}

// keep notes an item that was to be deleted when the purge began.
func (a *attempt) keep(item appcalls.PurgeItem) {
	a.event(a.judge.Set, fmt.Sprintf("leaves its %s: %s", item, item.Why))
	if len(a.record.Kept) < keptMax {
		a.record.Kept = append(a.record.Kept, item.String())
	}
}

// did notes the result of a deletion.
func (a *attempt) did(what string, err error) {
	a.isBehind = true
	if err != nil && !errors.Is(err, registry.ErrPrecondition) {
		a.waitFor(fmt.Sprintf("%s: %v", what, err))
	}
}

func (a *attempt) waitFor(obstacle string) { a.obstacle = cmp.Or(a.obstacle, obstacle) }

// reaches says whether a machine can be asked, and notes one that can't.
func (a *attempt) reaches(m registry.MachineID) bool {
	isReachable := a.judge.Machine(m).Reachable()
	if !isReachable {
		a.absent = cmp.Or(a.absent, m)
	}
	return isReachable
}

// deleteAll takes the units first. A machine that is off holds up only what it has.
func (a *attempt) deleteAll(ctx context.Context) {
	// When the purge began, its author passed the checks of their role, and agreed to its losses.
	author := control.Caller{ID: pki.Identity{Role: pki.Operator, Name: a.record.Who}}
	consent := unprotect.Consent{IsChecked: true}
	present, leaving := a.judge.Members()
	for some := range slices.Chunk(present, api.ChangesMax) {
		change := api.Apply{Why: "its application is purged", Changes: releaser.Destruction(some)}
		_, _, err := a.Write(ctx, author, consent, change)
		a.did("destroy its units", err)
	}
	for _, name := range leaving {
		if a.isStopping(name) {
			a.waitFor("its units are stopping")
		}
	}
	if a.obstacle != "" || a.isBehind || !a.backUpLast(ctx) {
		return
	}
	contents := a.record.Contents
	for _, name := range slices.Sorted(maps.Keys(contents.Secrets)) {
		key := registry.SecretKey(name)
		values := registry.Op{Delete: registry.Prefix(key + "/")}
		a.did("delete the secret "+name, a.commit(ctx, []string{key}, deletion(key), values))
	}
	var keys []string
	for _, host := range contents.Hosts {
		keys = append(keys, a.CertificateKeys(a.judge.View, route.Host(host))...)
	}
	if len(keys) > 0 {
		a.did("delete its certificates", a.deleteKeys(ctx, keys))
	}
	a.deleteVolumes(ctx)
	if a.obstacle == "" && !a.isBehind { // until then, standbys hold the images
		a.deleteImages(ctx)
	}
}

// isStopping is false for a destroyed unit that is only left on machines which are off.
func (a *attempt) isStopping(name unit.Name) bool {
	isAssigned := false
	for _, m := range a.judge.MachinesWithUnits() {
		if _, has := a.judge.View.Get(registry.AssignmentKey(m, name)); !has {
			continue
		}
		isAssigned = true
		if a.reaches(m) {
			return true
		}
	}
	return !isAssigned // the engine is about to delete its record
}

func (a *attempt) deleteKeys(ctx context.Context, keys []string) error {
	for some := range slices.Chunk(keys, registry.OpsMin/2) {
		var ops []registry.Op
		for _, key := range some {
			ops = append(ops, deletion(key))
		}
		if err := a.commit(ctx, some, ops...); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) deleteVolumes(ctx context.Context) {
	stored := purge.Stored(a.judge.Snapshot)
	datasets := map[string]bool{}
	for _, volume := range slices.Clone(a.record.Contents.Volumes) {
		place, exists := stored[volume]
		if !exists {
			continue
		}
		if err := operation.CheckVolumeFree(a.judge.Snapshot, volume, ""); err != nil {
			a.waitFor(err.Error())
		} else if !place.IsReplicated() {
			a.deleteCopies(ctx, volume, place.Copies)
		} else if !datasets[place.Dataset.Name] {
			datasets[place.Dataset.Name] = true
			a.deleteFromDataset(ctx, volume, place.Dataset)
		}
	}
}

// deleteFromDataset orders the deletion of all the set's volumes in a dataset, as volume rm does.
func (a *attempt) deleteFromDataset(ctx context.Context, volume string, d status.Dataset) {
	if d.Removed {
		isAnswering := true
		for _, m := range d.Machines() {
			isAnswering = a.reaches(registry.MachineID(m)) && isAnswering
		}
		if isAnswering {
			a.waitFor("the copies of " + volume + " are being deleted")
		}
		return
	}
	err := a.ChangeDataset(ctx, a.Writer, volume, func(p *status.Snapshot, d status.Dataset) error {
		stays := func(name string) bool { return !slices.Contains(a.record.Contents.Volumes, name) }
		return volumestatus.VolumesOf(p).RemoveFrom(d, slices.DeleteFunc(slices.Clone(d.Volumes), stays))
	})
	if err != nil && !a.reaches(registry.MachineID(d.Primary)) { // its units can't be seen to have stopped
		return
	}
	a.did("delete the volume "+volume, err)
}

func (a *attempt) deleteCopies(ctx context.Context, volume string, copies []purge.Location) {
	for _, c := range copies {
		if !a.reaches(c.Machine) {
			continue
		}
		var refusal strings.Builder
		client, err := a.Peer(a.judge.Snapshot, c.Machine)
		if err == nil && unit.IsDirectory(volume) {
			_, err = rpc.Copy(ctx, client, calls.LocalCarryCall,
				calls.CarryRequest{Step: calls.CarryDiscard, Directory: volume}, &refusal)
		} else if err == nil {
			err = rpc.Send(ctx, client, rpc.At(calls.LocalRemoveVolumeCall, c.Name), api.None{})
		}
		a.did(fmt.Sprintf("delete %s on %s", volume, a.judge.Called(c.Machine)), err)
		if err == nil && refusal.Len() > 0 {
			a.keep(appcalls.PurgeItem{Kind: appcalls.PurgeDirectory, Name: volume, Why: refusal.String()})
			isIt := func(name string) bool { return name == volume }
			a.record.Contents.Volumes = slices.DeleteFunc(a.record.Contents.Volumes, isIt)
			return
		}
	}
}

func (a *attempt) finish(ctx context.Context) error {
	if err := a.deleteKeys(ctx, a.judge.Traces(a.record.Contents)); err != nil {
		return err
	}
	if _, ops := ownership.TrimDeclared(a.judge.View, a.judge.Set); len(ops) > 0 {
		if err := a.commit(ctx, []string{registry.DeclaredDataKey(a.judge.Set)}, ops...); err != nil {
			return err
		}
	}
	if len(a.record.Kept) == 0 {
		return a.end(ctx, "is purged")
	}
	return a.end(ctx, "is purged; kept: "+phrase.SomeOf(a.record.Kept))
}

package installer

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

// selection says when a machine was seen to be an ingress machine. Zero: it is none.
type selection struct {
	Cluster  string            `json:"cluster"`
	Epoch    uint64            `json:"epoch"`
	Revision registry.Revision `json:"revision"`
	Change   savedChange       `json:"change,omitempty"` // the latest that the machine has seen

	Ports registry.IngressPorts `json:"ports,omitzero"`
}

// sighting is what one look at the registry shows.
type sighting struct {
	at       selection
	selected bool
	set      bool // the ingress was enabled or disabled in this epoch
	change   *registry.IngressChange
}

// after returns the selection that follows a sighting. lost says that a restore has lost it.
func (held selection) after(s sighting) (next selection, lost bool) {
	isSame := s.selected && s.at.Ports == held.Ports
	switch {
	case s.at.Epoch < held.Epoch, s.at.Epoch == held.Epoch && (isSame || s.at.Revision < held.Revision):
		return held, false
	case s.selected:
		return s.at, false
	case held != selection{} && s.at.Epoch > held.Epoch && !s.set:
		return held, true
	}
	return selection{}, false
}

// Follow returns a task that tells the installer what a copy of cluster/ says. Call it before the
// copy runs.
func (i *Installer) Follow(cluster *registry.Cache, store registry.Store) func(context.Context) {
	changed := make(chan struct{}, 1)
	cluster.Subscribe(func(news registry.Changes) {
		if news.Revision > 0 && !i.read.Load() || slices.ContainsFunc(news.Events, func(e registry.Event) bool {
			return e.Key == registry.IngressKey || e.Key == registry.IngressChangeKey || e.Key == registry.ClusterKey
		}) {
			hook.Signal(changed)
		}
	})
	i.read.Store(false)
	return func(ctx context.Context) {
		for ctx.Err() == nil {
			if i.look(cluster, nil) {
				i.followOwn(ctx, cluster, store, changed)
				continue
			}
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}
	}
}

// followOwn also follows the machine's own records, for as long as its metadata counts.
func (i *Installer) followOwn(ctx context.Context, cluster *registry.Cache, store registry.Store, changed <-chan struct{}) {
	own := registry.NewCache(store, []registry.Range{registry.Single(registry.MachineKey(i.Machine)), registry.Single(registry.SettingsKey(i.Machine))}, i.Log)
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = own.Run(ctx) // after a restore another copy is made
	}()
	defer func() { cancel(); <-ended }()
	for {
		ownChanged := own.Changed()
		if !i.look(cluster, own) {
			return
		}
		select {
		case <-ended:
			return
		case <-changed:
		case <-ownChanged:
		}
	}
}

// look acts on what the registry says, unless that can't be trusted. own may be nil.
func (i *Installer) look(cluster, own *registry.Cache) (needsOwn bool) {
	if cluster.Revision() == 0 {
		return false
	}
	i.read.Store(true)
	view := cluster.View()
	id, found := view.Get(registry.ClusterKey)
	now, err := registry.Identity{ID: i.Cluster}.Check(registry.Event{Record: id, Deleted: !found})
	var settings *registry.Ingress
	record, enabled := view.Get(registry.IngressKey)
	if enabled && err == nil {
		settings, err = registry.Decode[registry.Ingress](record)
	}
	i.disabled.Store(err == nil && !enabled)
	if err != nil {
		return false
	}
	if enabled && i.SetCallers != nil {
		if err := i.SetCallers(settings); err != nil {
			i.Log.Warn("list of ingress machines not saved; this machine's units may refuse new ones", "error", err)
		}
	}
	var metadata map[string]string
	if needsOwn = settings.GetMetadata() != ""; needsOwn {
		if metadata, found = i.metadata(own); !found {
			return true
		}
	}
	i.elsewhere.Store(selectsOthers(settings, i.Machine, i.Worker, metadata))
	i.health.setNeeded(settings.Matches(i.Machine, i.Worker, metadata))
	change := ingress.LastChange(view)
	set := record.Modified > id.Modified || change.GetEpoch() == now.Epoch
	at := selection{Cluster: now.ID, Epoch: now.Epoch, Revision: view.Revision(), Ports: settings.Ports()}
	// This program has the ingress, whatever its machine's record says so far.
	i.sight(sighting{at, settings.Matches(i.Machine, i.Worker, metadata), set, change})
	return needsOwn
}

// selectsOthers says whether the ingress is meant for other machines than this one. A machine knows
// only its own metadata, so one that is selected by it may be the only one.
func selectsOthers(settings *registry.Ingress, own registry.MachineID, worker bool, metadata map[string]string) bool {
	if !settings.Matches(own, worker, metadata) {
		return settings != nil
	}
	return settings.Metadata == "" && len(settings.MachineIds) != 1
}

// metadata is the machine's, as the control machines see it; false: that is not known.
func (i *Installer) metadata(own *registry.Cache) (map[string]string, bool) {
	if own == nil || own.Revision() == 0 {
		return nil, false
	}
	view := own.View()
	machine := registry.Lookup[registry.Machine](view, registry.MachineKey(i.Machine))
	return registry.EffectiveMetadata(machine, registry.Lookup[registry.Settings](view, registry.SettingsKey(i.Machine))), machine != nil
}

package engine

import (
	"log/slog"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// index is the registry as the engine sees it. Events are applied to it and mark what has
// to be decided again; decide does so. It reads no clock.
//
// It keeps placement's Cluster up to date, and turns placement's decisions into changes.
// Every other concern is a type of its own, which holds only the parts that it needs.
type index struct {
	log    *slog.Logger
	timing Timing

	cluster  *placement.Cluster
	records  *records
	queue    *queue
	machines *machines
	files    *files
	refusals *refusals
	rollouts *rollouts
	secrets  *secrets
	releases *releases
	reboots  *reboots
	jobs     *jobs
	restore  *restore
	handlers *handlers
	overlays *overlays
	ingress  *ingress
	limits   *setLimits
	networks *networks
	standIns *standIns
	datasets *datasets

	overlayLimits *overlayLimits
	addresses     *addresses
	extensions    []extension

	identity registry.Identity
	frozen   string // why nothing may be decided; empty when all is well
	listed   bool   // the whole registry was applied; what comes now is news
	loaded   loadedUnit

	unplaced map[unit.Name]bool // wanted, and refused by machines
	globals  map[unit.Name]bool // wanted on each machine
	kept     unitSets           // where they are, by MinAvailable=; by template
	part     int                // how many units are decided at once, in tests; 0: see partSize
	limit    limiter
	late     bool // the limit kept units where they are
}

func newIndex(log *slog.Logger, timing Timing, gossip Gossip) *index {
	cluster := placement.New()
	records, queue, machines := newRecords(log, cluster), newQueue(), newMachines(log, timing, gossip, cluster)
	files := newFiles(timing.FileGrace, records, queue)
	x := &index{
		log: log, timing: timing, cluster: cluster, records: records, queue: queue, machines: machines, files: files,
		refusals: newRefusals(cluster, queue, machines, files),
		rollouts: &rollouts{cluster: cluster, records: records, machines: machines, files: files, byFamily: map[unit.Name]*familyState{}},
		releases: &releases{conditions: conditions{cluster, records, machines, files}, retry: timing.Retry, kept: map[string]map[string][]unit.Hash{}, underWay: map[string]*releaseState{}},
		jobs:     &jobs{cluster: cluster, machines: machines, files: files},
		restore:  &restore{cluster: cluster, queue: queue, machines: machines, awaiting: map[unit.Name]bool{}},
		handlers: newHandlers(cluster, records, queue, machines, files),
		overlays: &overlays{cluster: cluster, records: records, queue: queue, machines: machines, files: files, waiting: unitSets{}},
		frozen:   registry.ErrNoCluster.Error(),
		unplaced: map[unit.Name]bool{}, globals: map[unit.Name]bool{}, kept: unitSets{},
		limit: limiter{perSecond: timing.EvictionsPerSecond},
	}
	x.jobs.restore = x.restore
	x.addresses = newAddresses(cluster, records, queue, machines, files)
	x.datasets = newDatasets(cluster, records, queue, machines, timing.Retry)
	x.secrets = newSecrets(records)
	x.ingress = newIngress(x.overlays)
	x.networks = newNetworks(records, machines, files, x.restore, x.ingress)
	x.standIns = newStandIns(cluster, records, queue, machines, files)
	x.rollouts.secrets, x.rollouts.standIns = x.secrets, x.standIns
	x.limits = &setLimits{cluster: cluster, records: records, queue: queue, files: files, handlers: x.handlers}
	x.overlayLimits = newOverlayLimits(cluster, records, queue)
	x.reboots = newReboots(log, timing, cluster, records, machines, x.departureOf)
	x.reboots.datasets = x.datasets
	x.extensions = []extension{newProbes(cluster, records, queue, timing.Retry)}
	return x
}

// apply takes one record or its deletion, which the view has already. now is when
// it arrived.
func (x *index) apply(e registry.Event, now time.Time) {
	if e.Deleted {
		delete(x.records.unreadable, e.Key)
	}
	for _, ext := range x.extensions {
		ext.apply(e)
	}
	prefix, rest, _ := strings.Cut(e.Key, "/")
	switch prefix + "/" {
	case registry.ClusterPrefix:
		if e.Key == registry.ClusterKey {
			x.applyCluster(e)
		} else if e.Key == registry.IngressKey {
			x.ingress.apply(e)
		} else if id, ok := strings.CutPrefix(e.Key, registry.MembersPrefix); ok && x.machines.byID[registry.MachineID(id)] != nil {
			x.machines.unsettled[registry.MachineID(id)] = true
		}
	case registry.UnitsPrefix:
		x.queue.dirty[unit.Name(rest)] = true
	case registry.PendingPrefix:
		x.queue.dirty[unit.Name(rest)] = true
		setMember(x.records.pended, unit.Name(rest), !e.Deleted)
	case registry.FilesPrefix:
		x.files.apply(unit.Hash(rest), e)
	case registry.MachinesPrefix, registry.AlivePrefix, registry.SettingsPrefix:
		x.applyMachine(prefix+"/", rest, e, now)
	case registry.SecretsPrefix:
		x.secrets.apply(rest, e)
	case registry.SetsPrefix:
		x.releases.apply(rest, e)
	case registry.GrantsPrefix:
		x.limits.apply(rest, e, !x.listed)
	case registry.VolumesPrefix:
		x.applyVolume(rest, e)
	case registry.DatasetsPrefix:
		x.datasets.apply(rest, e)
	case registry.CopiesPrefix:
		x.datasets.applyReport(rest, e)
	case registry.NetworksPrefix:
		x.networks.apply(rest, e)
		x.overlayLimits.applyNetwork(rest, e)
		x.ingress.applyNetwork(rest)
	case registry.TunnelsPrefix:
		x.networks.applyTunnel(registry.MachineID(rest), e)
		x.overlayLimits.applyTunnel(registry.MachineID(rest), e)
	case registry.AssignmentsPrefix, registry.ObservedPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok {
			x.markReported(m, name)
		}
	}
}

// confirm takes an event that this engine wrote itself. A new assignment is already
// in the placement index, except for its revision, so there is nothing to decide.
// For all other events it returns false, and apply has to take them. It also
// returns false for a unit that ran somewhere without an assignment and may just
// have got one.
func (x *index) confirm(e registry.Event) bool {
	rest, ok := strings.CutPrefix(e.Key, registry.AssignmentsPrefix)
	if !ok || e.Deleted || e.Created != e.Modified {
		return false
	}
	m, name, ok := registry.CutMachineUnit(rest)
	x.networks.noteAssigned(name)
	return ok && x.records.strays[name] == nil && x.cluster.SetSince(m, name, e.Created)
}

// modified is the guard of a record after e: 0 when it is gone.
func modified(e registry.Event) registry.Revision {
	if e.Deleted {
		return 0
	}
	return e.Modified
}

func (x *index) applyCluster(e registry.Event) {
	now, err := x.identity.Check(e)
	if err != nil {
		if err.Error() != x.frozen {
			x.log.Warn("engine paused", "reason", err.Error())
		}
		x.frozen = err.Error()
		return
	}
	if now.Epoch > 1 && now.Epoch != x.identity.Epoch {
		x.restore.revision = e.Modified
	}
	x.identity, x.frozen = now, ""
	x.networks.setEpoch(now.Epoch)
}

package engine

import (
	"log/slog"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// index is the registry as the engine sees it. Events are applied to it and
// mark what has to be decided again; decide does so. It reads no clock.
type index struct {
	log    *slog.Logger
	timing Timing
	gossip Gossip

	cluster  *placement.Cluster
	records  records // as they are, or were when they were last looked at
	recalled map[unit.Name]*unitEntry
	machines map[registry.MachineID]*machineEntry
	files    map[unit.Hash]*fileEntry
	identity identity
	listed   bool // the whole registry was applied; what comes now is news

	dirty    map[unit.Name]bool               // to be decided again
	due      map[unit.Name]bool               // to be decided first when this engine is elected
	sweep    string                           // the key from which all units are to be decided again when there is time, to be safe
	sweeping bool                             // some of them are dirty: there is time now
	restless map[registry.MachineID]bool      // to be judged again: changed, or waiting for a time
	required map[unit.Name]bool               // to be synced again: those that require them changed
	unplaced map[unit.Name]bool               // wanted, and refused by machines
	globals  map[unit.Name]bool               // wanted on each machine
	lacking  map[unit.Hash]map[unit.Name]bool // units whose file is missing or bad
	unused   map[unit.Hash]time.Time          // files nobody uses, since when
	part     int                              // how many units are decided at once, in tests; 0: see partSize
	braked   bool
	limit    limiter
	failing  map[string]failure               // of units on machines, to be logged if they last
	late     bool                             // the limit kept units where they are
	kept     map[unit.Name]map[unit.Name]bool // by MinAvailable=, by template
	rolls    map[unit.Name]*roll              // by template, or unit
	reboots  map[registry.MachineID]bool      // machines that are to be rebooted
	rebootAt time.Time                        // when to look at them again at the latest; zero: when something changes
	wishes   map[registry.MachineID]bool      // machines that may be rebooted by themselves now

	// taken are the names that machines use for their own units, with the path of
	// the file and the generation of the unit that met it. They are remembered
	// after the unit went elsewhere, so that it isn't sent back.
	taken map[unit.Name]map[registry.MachineID]refusal

	// absent are the units that machines were seen to lack though others require
	// them, with the revision of the record that said so.
	absent map[unit.Name]map[registry.MachineID]registry.Revision

	// These are kept only for the few units that have them, so that the many others
	// cost nothing. Placement knows where a unit is assigned. heard are the
	// machines that reported it since it was synced; strays are those that have
	// observed it without an assignment.
	heard, strays map[unit.Name][]registry.MachineID
	unheard       []registry.MachineID // not heard of since the registry was restored, sorted
	unheardAs     string               // what was known of them
	awaiting      map[unit.Name]bool   // units that wait for one of them
	pended        map[unit.Name]bool   // units with a pending record
	unrecorded    map[unit.Name]bool   // units that appear only in other records
	trouble       map[unit.Name]string // why its wanted state can't be decided
	// unfit is what systemds of these versions were seen to reject in a unit's
	// file. What one machine said holds for all of the same version.
	unfit      map[unit.Name]map[string]refusal
	unreadable map[string]registry.Revision // records that were already logged as unreadable
	parsed     parsed                       // the last file that was parsed
	same       bundle.Alike                 // the last question to alike

	handlers    handlers
	units       unitDecoder
	assignments assignmentDecoder
}

// identity is the cluster the registry belongs to.
type identity struct {
	registry.Identity
	// restored is when a backup's records had been written, or the registry was recovered;
	// 0: it never was. Older records may not know what was done since.
	restored registry.Revision
	// frozen says why nothing may be decided; empty when all is well.
	frozen string
}

func newIndex(log *slog.Logger, timing Timing, gossip Gossip) *index {
	return &index{
		log: log, timing: timing, gossip: gossip, identity: identity{frozen: registry.ErrNoCluster.Error()},
		cluster:  placement.New(),
		recalled: map[unit.Name]*unitEntry{},
		machines: map[registry.MachineID]*machineEntry{},
		files:    map[unit.Hash]*fileEntry{},
		dirty:    map[unit.Name]bool{},
		due:      map[unit.Name]bool{},
		restless: map[registry.MachineID]bool{},
		required: map[unit.Name]bool{},
		unplaced: map[unit.Name]bool{},
		globals:  map[unit.Name]bool{},
		lacking:  map[unit.Hash]map[unit.Name]bool{},
		unused:   map[unit.Hash]time.Time{},
		taken:    map[unit.Name]map[registry.MachineID]refusal{},
		absent:   map[unit.Name]map[registry.MachineID]registry.Revision{},
		kept:     map[unit.Name]map[unit.Name]bool{},
		rolls:    map[unit.Name]*roll{},
		reboots:  map[registry.MachineID]bool{},
		wishes:   map[registry.MachineID]bool{},
		failing:  map[string]failure{},
		limit:    limiter{perSecond: timing.EvictionsPerSecond},

		heard: map[unit.Name][]registry.MachineID{}, strays: map[unit.Name][]registry.MachineID{},
		awaiting: map[unit.Name]bool{},
		pended:   map[unit.Name]bool{}, unrecorded: map[unit.Name]bool{}, trouble: map[unit.Name]string{},
		unfit: map[unit.Name]map[string]refusal{}, unreadable: map[string]registry.Revision{},
	}
}

func (x *index) machine(id registry.MachineID) *machineEntry {
	m := x.machines[id]
	if m == nil {
		m = &machineEntry{id: registry.MachineID(strings.Clone(string(id)))}
		x.machines[m.id] = m
	}
	return m
}

// see gives the index a newer view of the registry. What has changed in it must
// be passed to apply, before or after.
func (x *index) see(now records) {
	x.records = now
	x.recalled = emptied(x.recalled)
}

// apply takes one record or its deletion, which the view has already. now is when
// it was learnt.
func (x *index) apply(e registry.Event, now time.Time) {
	if e.Deleted {
		delete(x.unreadable, e.Key)
	}
	prefix, rest, _ := strings.Cut(e.Key, "/")
	switch prefix + "/" {
	case registry.ClusterPrefix:
		if e.Key == registry.ClusterKey {
			x.applyCluster(e)
		}
	case registry.UnitsPrefix:
		x.dirty[unit.Name(rest)] = true
	case registry.PendingPrefix:
		x.dirty[unit.Name(rest)] = true
		setMember(x.pended, unit.Name(rest), !e.Deleted)
	case registry.FilesPrefix:
		x.applyFile(unit.Hash(rest), e)
	case registry.MachinesPrefix, registry.AlivePrefix, registry.SettingsPrefix:
		x.applyMachine(prefix+"/", rest, e, now)
	case registry.VolumesPrefix:
		x.applyVolume(rest, e)
	case registry.AssignmentsPrefix, registry.ObservedPrefix:
		if m, name, ok := registry.CutMachineUnit(rest); ok {
			x.hear(m, name)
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
	return ok && x.strays[name] == nil && x.cluster.Date(m, name, e.Created)
}

// modified is the guard of a record after e: 0 when it is gone.
func modified(e registry.Event) registry.Revision {
	if e.Deleted {
		return 0
	}
	return e.Modified
}

func (x *index) applyCluster(e registry.Event) {
	is := &x.identity
	now, err := is.Check(e)
	if err != nil {
		if err.Error() != is.frozen {
			x.log.Warn("engine decides nothing", "reason", err.Error())
		}
		is.frozen = err.Error()
		return
	}
	if now.Epoch > 1 && now.Epoch != is.Epoch {
		is.restored = e.Modified
	}
	is.Identity, is.frozen = now, ""
}

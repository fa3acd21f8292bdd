package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// How long machines are waited for unless the cluster's configuration says otherwise.
const (
	DeadAfter = 30 * time.Second
	Settle    = 2 * time.Second
	AwayLimit = 15 * time.Minute
)

// Health is what is known about machines from sources other than the registry.
type Health struct {
	Timeouts  Timeouts
	Suspected func(registry.MachineID) bool // by gossip
	// Boot returns a machine's current boot according to gossip, or "" if it is not known.
	// Nil: there is no gossip.
	Boot func(registry.MachineID) string
	// Seen returns what was seen of a machine earlier; away is the revision of its
	// away mark. Nil: nobody was watching, so no machine is given up.
	Seen func(m registry.MachineID, living bool, away registry.Revision) Presence
}

// Machine is one machine as far as units' states need it.
type Machine struct {
	Known       bool
	broken      error
	Record      *registry.Machine
	State       string
	why         string
	Incarnation string      // empty if nobody knows it
	gossip      gossipState // read before State was judged
}

// Machine looks a machine up; one without a record is not known, but may be
// alive all the same. Unlike most methods, it is safe for concurrent use, since
// handlers ask several machines at once.
func (p *Snapshot) Machine(m registry.MachineID) *Machine {
	p.lookup.Lock()
	defer p.lookup.Unlock()
	if info, ok := p.machines[m]; ok {
		return info
	}
	info := &Machine{Record: &registry.Machine{}, gossip: p.gossipOf(m)}
	if rec, ok := p.View.Get(registry.MachineKey(m)); ok {
		info.Known = true
		if r, err := registry.Decode[registry.Machine](rec); err != nil {
			info.broken = err
		} else {
			info.Record = r
		}
	}
	info.State, info.why, info.Incarnation = p.state(m)
	p.machines[m] = info
	return info
}

// state returns the machine's state word, any details, and its incarnation
// while it holds a lease. An away mark takes precedence over the lease, because
// the lease lasts some seconds longer than the clusterd that left the mark.
func (p *Snapshot) state(m registry.MachineID) (state, why, incarnation string) {
	away, isAway := p.View.Get(registry.AwayKey(m))
	rec, living := p.View.Get(registry.AliveKey(m))
	presence := p.Health.Seen(m, living, away.Modified)
	if living {
		if a, err := registry.Decode[registry.Alive](rec); err == nil {
			incarnation = a.GetIncarnation()
		}
	}
	if p.Health.Boot != nil { // after a power cut the lease may belong to the previous boot
		incarnation = cmp.Or(p.Health.Boot(m), incarnation)
	}
	if isAway {
		var err error
		if presence.Away, err = registry.Decode[registry.Away](away); err != nil {
			return api.StateAway, err.Error(), incarnation
		}
		presence.Drained = p.Drained(m)
	}
	state, why = p.describeVerdict(m, p.Health.Timeouts.Judge(presence, p.Now), presence.Away)
	return state, why, incarnation
}

// describeVerdict says what was found about a machine.
func (p *Snapshot) describeVerdict(m registry.MachineID, v Verdict, away *registry.Away) (state, why string) {
	left := "clusterd stopped at " + clock(v.Since)
	switch v.Cause {
	case Present:
		if p.Health.Suspected != nil && p.Health.Suspected(m) {
			return api.StateSuspect, "other machines can't reach it"
		}
		return api.StateAlive, ""
	case Silent:
		return api.StateSilent, "its lease expired"
	case Leaving:
		if away.GetShutdown() {
			return api.StateAway, "shutting down since " + clock(v.Since)
		}
		return api.StateAway, left
	case Away:
		return api.StateAway, left + "; its units are held until " + clock(v.Until)
	case AwayDrained:
		return api.StateAway, left + "; it is drained: its units start elsewhere"
	case AwayTooLong:
		return api.StateDead, fmt.Sprintf("%s, longer ago than AwayLimit=%v", left, p.Health.Timeouts.AwayLimit)
	case ShutDown:
		return api.StateDead, "shut down at " + clock(v.Since)
	case Confirmed:
		return api.StateDead, away.GetConfirmedBy() + " confirmed it"
	}
	return api.StateDead, noLease
}

const noLease = "it has no lease"

// Drained says whether units are to leave a machine that is away: an operator said so, or
// it is to be rebooted.
func (p *Snapshot) Drained(m registry.MachineID) bool {
	return p.Settings(m).GetDrain() || registry.LeavesToReboot(registry.Lookup[registry.Reboot](p.View, registry.RebootKey(m)), "")
}

// bootOf returns the boot in which a machine holds its lease; empty if it holds none.
func (p *Snapshot) bootOf(m registry.MachineID) string {
	return registry.Lookup[registry.Alive](p.View, registry.AliveKey(m)).GetIncarnation()
}

// RebootOf returns a machine's pending reboot; nil if there is none.
func (p *Snapshot) RebootOf(m registry.MachineID) *api.Reboot {
	rec, ok := p.View.Get(registry.RebootKey(m))
	if !ok {
		return nil
	}
	r, err := registry.Decode[registry.Reboot](rec)
	if err != nil {
		return &api.Reboot{Failed: err.Error()}
	}
	return &api.Reboot{Phase: rebootPhases[r.Phase], Failed: r.Failed, Who: r.Who, Ordered: time.UnixMilli(r.OrderedUnixMs).UTC()}
}

var rebootPhases = map[registry.RebootPhase]string{
	registry.RebootPhase_REBOOT_WAITING: api.RebootWaiting, registry.RebootPhase_REBOOT_LEAVING: api.RebootLeaving,
	registry.RebootPhase_REBOOT_DOWN: api.RebootDown, registry.RebootPhase_REBOOT_BACK: api.RebootBack,
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05 MST") }

// Lives says whether the machine may still have what it last reported.
func (i *Machine) Lives() bool { return i.State != api.StateDead }

// IsHeard reports whether units are still shown in the state that the machine last
// reported. They are while only its clusterd is stopped, because that stop was
// announced.
func (i *Machine) IsHeard() bool { return i.Lives() && i.State != api.StateSilent }

// Reachable says whether the machine can be asked how its units are.
func (i *Machine) Reachable() bool { return i.State == api.StateAlive || i.State == api.StateSuspect }

// MemberDown says that etcd waits for a machine's member, which doesn't vote just now.
func (p *Snapshot) MemberDown(m registry.MachineID) bool {
	rec, has := p.View.Get(registry.MemberKey(m))
	info := p.Machine(m)
	if !info.Reachable() {
		return has
	}
	member, _ := registry.Decode[registry.Member](rec) // nil without one
	return registry.MemberDown(info.Record, member)
}

// FencedOn returns a unit of a machine that must never run twice; empty: it has none.
func (p *Snapshot) FencedOn(m registry.MachineID) unit.Name {
	for name, rec := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		a, err := registry.Decode[registry.Assignment](rec)
		if err == nil && p.Files.About(p.View, unit.Hash(a.File), name).fenced {
			return name
		}
	}
	return ""
}

// UnitCounts is how many units each machine has. It reads all assignments.
func (p *Snapshot) UnitCounts() map[registry.MachineID]int {
	counts := map[registry.MachineID]int{}
	for rec := range p.View.Range(registry.Prefix(registry.AssignmentsPrefix)) {
		m, _, ok := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
		a, err := registry.Decode[registry.Assignment](rec)
		if ok && (err != nil || a.GetTarget() != registry.Target_GONE) {
			counts[m]++
		}
	}
	return counts
}

// AllMachines are the machines of the cluster, by id, with these counts of units.
func (p *Snapshot) AllMachines(counts map[registry.MachineID]int) []api.Machine {
	var out []api.Machine
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		out = append(out, p.describeMachine(m, counts[m]))
	}
	return out
}

func pathFaults(r *registry.Machine) (all []api.PathFault) {
	for _, f := range append(provider.Faults(r), r.GetPathFaults()...) {
		all = append(all, api.PathFault{Kind: f.Kind, What: f.What, Fix: f.Fix})
	}
	return all
}

func (p *Snapshot) describeMachine(id registry.MachineID, units int) api.Machine {
	info := p.Machine(id)
	r := info.Record
	m := api.Machine{
		ID: id, Hostname: r.GetHostname(), Address: r.GetAddress(), API: r.GetApi(), Gate: r.GetGate(),
		State: info.State, Why: p.withCertificate(info.why, r), Leader: p.Leader == id,
		Reboot: p.RebootOf(id), RebootNeeded: r.GetRebootNeeded(), Boot: p.bootOf(id),
		Facts: r.GetFacts(), Memory: r.GetMemoryBytes(), CPUs: r.GetCpus(), Software: r.GetSoftware(), Units: units,
	}
	m.SharesHostname = p.IsSharedHostname(m.Hostname)
	if info.broken != nil {
		m.Why = info.broken.Error()
	} else if r.GetSoftware() != "" {
		m.Release = version.OfMachine(r).String()
	}
	if rec, ok := p.View.Get(registry.MemberKey(id)); ok {
		member, err := registry.Decode[registry.Member](rec)
		m.Member = err != nil || member.GetPromoted()
		if info.Reachable() {
			m.MemberFault = r.GetMemberFault()
		}
	}
	if info.Reachable() {
		m.DiskPercent = r.GetDiskPercent()
		if m.DiskPercent != 0 {
			m.DiskInodes = r.DiskInodes
			m.DiskUsers = strings.Map(phrase.Printable, r.DiskUsers)
		}
		m.RegistryCopy = membership.KeepsCopy(p.View, id)
		m.RegistryCopyFault = r.GetLearner().GetFault()
		m.PathFaults = pathFaults(r)
		m.Gaps = p.gapsOf(id, r)
	}
	if m.Member {
		m.Floor = max(version.MinVersion(p.View), version.Previous).String()
	}
	var settings *registry.Settings
	if rec, ok := p.View.Get(registry.SettingsKey(id)); ok {
		var err error
		if settings, err = ReadSettings(id, rec); err != nil {
			m.Why, m.Damaged = err.Error(), settings != nil
		}
	}
	m.Cordon, m.Drain = settings.GetCordon(), settings.GetDrain()
	m.Choice = map[registry.Choice]string{registry.Choice_PROMOTED: api.Promoted, registry.Choice_DEMOTED: api.Demoted}[settings.GetControl()]
	if m.Member && m.Choice == api.Demoted && settings.GetKeepCopy() { // a third machine has ended that demotion
		m.Choice = ""
	}
	if m.Member && r.GetEtcdPeer() == "" && info.broken == nil && r.GetGate() != "" {
		m.Choice = api.Unwilling
	}
	if r.IsWorker() {
		m.Choice = api.Worker
	}
	m.Metadata = registry.EffectiveMetadata(r, settings)
	m.Own, m.Set, m.Unset = r.GetMetadata(), settings.GetMetadata(), settings.GetMetadataRemoved()
	return m
}

// Find returns the machine meant by its id, an unambiguous prefix of it, or
// its host name, which may be qualified as in [api.QualifiedName].
func (p *Snapshot) Find(text string) (registry.MachineID, error) {
	if _, ok := p.View.Get(registry.MachineKey(registry.MachineID(text))); ok {
		return registry.MachineID(text), nil
	}
	var found []string
	for m := range registry.Under[string](p.View, registry.MachinesPrefix) {
		id := registry.MachineID(m)
		hostname := p.Machine(id).Record.GetHostname()
		hasName := text == hostname || text == id.Short() || text == api.QualifiedName(id, hostname)
		if hasName || strings.HasPrefix(m, text) {
			found = append(found, m)
		}
	}
	switch {
	case len(found) == 1:
		return registry.MachineID(found[0]), nil
	case len(found) > 1:
		return "", api.BadRequest("machine %s: it could be any of %s; give more of its id", text, strings.Join(found, ", "))
	}
	return "", api.NoSuchMachine.Errorf("machine %s: no such machine; see clusterctl list-machines", text)
}

// Settings are those of a machine; nil if it has none, or they are unreadable.
func (p *Snapshot) Settings(m registry.MachineID) *registry.Settings {
	return registry.Lookup[registry.Settings](p.View, registry.SettingsKey(m))
}

// MachinesWithUnits are the machines that have assignments or observations,
// found by skipping from one to the next, sorted.
func (p *Snapshot) MachinesWithUnits() []registry.MachineID {
	if p.loaded != nil {
		return p.loaded
	}
	out := []registry.MachineID{}
	for _, prefix := range []string{registry.AssignmentsPrefix, registry.ObservedPrefix} {
		rest := registry.Prefix(prefix)
		for {
			m := ""
			ok := false
			for rec := range p.View.Range(rest) {
				m, _, _ = strings.Cut(strings.TrimPrefix(rec.Key, prefix), "/")
				ok = true
				break
			}
			if !ok {
				break
			}
			out = append(out, registry.MachineID(m))
			rest.From = registry.Prefix(prefix + m + "/").To
		}
	}
	slices.Sort(out)
	p.loaded = slices.Compact(out)
	return p.loaded
}

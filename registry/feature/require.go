package feature

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// View is the registry at one moment.
type View interface {
	Get(key string) (registry.Record, bool)
	Range(registry.Range) iter.Seq[registry.Record]
}

// Lookup returns a record of a view; nil if it is missing or can't be read.
func Lookup[T any, P registry.MessageOf[T]](view View, key string) (m P) {
	if rec, found := view.Get(key); found {
		m, _ = registry.Decode[T, P](rec)
	}
	return m
}

// On says whether a machine has all features of s.
func (s Set) On(m *registry.Machine) bool { return OfMachine(m).Has(s) }

// OnLeader says whether the present leader, if there is one, has all features of s.
func (s Set) OnLeader(view View) bool {
	return OfLeader(Lookup[registry.Leader](view, registry.LeaderKey)).Has(s)
}

// RolesOf returns the roles that a machine has whatever its units are, except for that of the leader.
// A machine that is about to become a control machine counts as one.
func RolesOf(view View, id registry.MachineID, m *registry.Machine) Roles {
	roles := Everyone
	if _, isMember := view.Get(registry.MemberKey(id)); isMember || m.GetGate() != "" {
		roles |= Control
	}
	if _, alive := view.Get(registry.AliveKey(id)); !alive {
		return roles
	}
	metadata := registry.EffectiveMetadata(m, Lookup[registry.Settings](view, registry.SettingsKey(id)))
	if IsIngress(Lookup[registry.Ingress](view, registry.IngressKey), id, m, metadata) {
		roles |= Ingress
	}
	return roles
}

// IsIngress says whether the settings select a machine, and it is new enough to have a proxy.
// metadata includes what operators have set. Nil settings select no machine.
func IsIngress(i *registry.Ingress, id registry.MachineID, m *registry.Machine, metadata map[string]string) bool {
	return i.Matches(id, m.IsWorker(), metadata) && Routes.On(m)
}

// Older is a machine that lacks features.
type Older struct {
	Name      string
	Has       Number
	Lacks     Set
	IsMissing bool
}

func (o Older) String() string { return fmt.Sprintf("%s (%v)", o.Name, o.Has) }

// Lacking returns the machines that lack a feature of s in a role that needs it, sorted by name.
// hosts are the machines at which a request is aimed; placement judges the machines of units.
func Lacking(view View, s Set, hosts ...registry.MachineID) (older []Older) {
	leader := Lookup[registry.Leader](view, registry.LeaderKey)
	leaderID := registry.MachineID(leader.GetMachine())
	for _, id := range concerned(view, s, append([]registry.MachineID{leaderID}, hosts...)) {
		m := Lookup[registry.Machine](view, registry.MachineKey(id))
		o := Older{Name: cmp.Or(m.GetHostname(), id.Short()), Has: OfMachine(m)}
		if slices.Contains(hosts, id) {
			o.Lacks = o.Has.Lacks(s.Of(Host))
		}
		if m != nil && !o.Has.Has(s) {
			o.Lacks |= o.Has.Lacks(s.Of(RolesOf(view, id, m)))
		}
		// After a downgrade, a machine can lead before it has written its record again.
		if lacks := OfLeader(leader).Lacks(s.Of(Leader | Control)); id == leaderID && lacks != 0 {
			o.Has = OfLeader(leader)
			o.Lacks |= lacks
		}
		if o.Lacks != 0 {
			_, alive := view.Get(registry.AliveKey(id))
			o.IsMissing = !alive
			older = append(older, o)
		}
	}
	slices.SortStableFunc(older, func(a, b Older) int { return cmp.Compare(a.Name, b.Name) })
	return older
}

// concerned adds all machines to ids, if any of them may have a role that needs s.
func concerned(view View, s Set, ids []registry.MachineID) []registry.MachineID {
	if s.Of(Control|Ingress|Everyone) != 0 {
		for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
			ids = append(ids, registry.MachineID(rec.Key[len(registry.MachinesPrefix):]))
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// namesMax is enough for all control machines.
const namesMax = 10

// Require returns the refusal of a request for s, with the machines that [Lacking] finds; nil if
// there are none.
func Require(view View, s Set, hosts ...registry.MachineID) error {
	var lacks Set
	var names []string
	orRemove := ""
	for _, o := range Lacking(view, s, hosts...) {
		lacks |= o.Lacks
		names = append(names, o.String())
		if o.IsMissing {
			orRemove = ", or remove a machine that is permanently gone"
		}
	}
	if lacks == 0 {
		return nil
	}
	return api.OlderClusterd.Errorf("clusterd on %s is too old for %v; upgrade to %v or later with clusterctl machine upgrade%s",
		phrase.FirstOf(names, namesMax), lacks, lacks.Since(), orRemove)
}

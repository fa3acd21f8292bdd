package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// State is what Plan decides by.
type State struct {
	Wanted   int                                     // members wanted: 1, 3 or 5
	Machines []Candidate                             // registered machines, those that are up longest first
	Members  []Member                                // of etcd
	Records  map[registry.MachineID]*registry.Member // under cluster/members/
	Copy     *registry.Learner                       // nil: no machine is chosen to keep a copy
	// KeysConfined says that a set relies on ordinary machines not having the cluster's keys.
	KeysConfined bool
}

// Candidate is a registered machine.
type Candidate struct {
	Machine  registry.MachineID
	Hostname string
	Peer     string // host:port; empty if it can't be a member
	Alive    bool
	Choice   registry.Choice         // an operator's, or Control=no of its own
	Fault    string                  // why its member doesn't run
	Lost     uint64                  // the member whose data it can't use any more
	Relapsed bool                    // that has happened before, a short while ago
	KeepCopy bool                    // it may keep a copy of the registry, though it is demoted
	Copy     *registry.LearnerReport // of its copy of the registry; nil: it has not reported yet
	// Unreachable says that it accepts no connections from other machines.
	Unreachable bool
	// Outdated says that its release is too old to become a member. BelowMinVersion says that it can't stay one either.
	Outdated, BelowMinVersion bool
	// API, Gate and Gossip are what its record tells other machines.
	API, Gate, Gossip string
}

// Member is a member of etcd.
type Member struct {
	ID      uint64
	Machine registry.MachineID // its name, or, before it first started, whose peer address it has; "" if nobody's
	PeerURL string
	Learner bool
	Started bool
}

// PeerURL is how etcd writes the peer address host:port.
func PeerURL(address string) string { return "https://" + address }

// Ranges are what Read looks at.
func Ranges() []registry.Range {
	return []registry.Range{
		registry.Prefix(registry.MachinesPrefix), registry.Prefix(registry.AlivePrefix),
		registry.Prefix(registry.SettingsPrefix), registry.Prefix(registry.ClusterPrefix), registry.Prefix(registry.GrantsPrefix),
	}
}

// Read returns the state as the registry has it. Its Members are those of the records,
// which follow etcd's own list by a moment.
func Read(view registry.View) (State, error) {
	rec, ok := view.Get(registry.ClusterKey)
	if !ok {
		return State{}, fmt.Errorf("no record %s: %w", registry.ClusterKey, registry.ErrNotFound)
	}
	cluster, err := registry.Decode[registry.Cluster](rec)
	if err != nil {
		return State{}, err
	}
	s := State{Wanted: cmp.Or(int(cluster.MembersWanted), 3), Machines: candidates(view), Records: map[registry.MachineID]*registry.Member{}}
	for rec := range view.Range(registry.Prefix(registry.MembersPrefix)) {
		// A record that can't be read is written again: it holds nothing that etcd doesn't know.
		if r, err := registry.Decode[registry.Member](rec); err == nil {
			machine := registry.MachineID(strings.TrimPrefix(rec.Key, registry.MembersPrefix))
			s.Records[machine] = r
			s.Members = append(s.Members, Member{ID: r.EtcdId, Machine: machine, PeerURL: r.PeerUrl, Learner: !r.Promoted, Started: true})
		}
	}
	s.Copy = registry.Lookup[registry.Learner](view, registry.LearnerKey)
	for set := range registry.Under[string](view, registry.GrantsPrefix) {
		s.KeysConfined = s.KeysConfined || registry.GrantOf(view, set).GetWorkersOnly()
	}
	return s, nil
}

// candidates are the registered machines, in the order in which their leases began. One
// whose record can't be read counts as registered, so that its member is left alone.
func candidates(view registry.View) []Candidate {
	var all []Candidate
	minVersion := version.MinVersion(view)
	since := map[registry.MachineID]registry.Revision{}
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		c := Candidate{Machine: registry.MachineID(strings.TrimPrefix(rec.Key, registry.MachinesPrefix))}
		alive, lives := view.Get(registry.AliveKey(c.Machine))
		c.Alive, since[c.Machine] = lives, alive.Created
		if rec, ok := view.Get(registry.SettingsKey(c.Machine)); ok {
			settings, _ := registry.Decode[registry.Settings](rec) // list-machines reports a damaged one
			c.Choice, c.KeepCopy = settings.GetControl(), settings.GetKeepCopy() && settings.GetControl() == registry.Choice_DEMOTED
		}
		if m, err := registry.Decode[registry.Machine](rec); err == nil {
			c.Hostname, c.Peer, c.API, c.Gate, c.Gossip = m.Hostname, m.EtcdPeer, m.Api, m.Gate, m.Gossip
			c.Fault = m.MemberFault
			c.Lost = m.MemberLost
			c.Copy = m.GetLearner()
			c.Unreachable = reportsUnreachable(m)
			c.Outdated = version.IsOutdated(m, minVersion)
			c.BelowMinVersion = version.OfMachine(m) < minVersion
			if c.Peer == "" {
				c.Choice, c.KeepCopy = registry.Choice_DEMOTED, false
			}
		}
		all = append(all, c)
	}
	hasThird := CanHaveThree(all)
	for i := range all {
		if hasThird && all[i].KeepCopy {
			all[i].Choice = 0 // the cluster chooses
		}
	}
	slices.SortStableFunc(all, func(a, b Candidate) int { return cmp.Compare(since[a.Machine], since[b.Machine]) })
	return all
}

// Name is what messages call the machine.
func (c Candidate) Name() string { return cmp.Or(c.Hostname, string(c.Machine)) }

// carries says whether the machine can run the member with this id; 0 is any new one. A
// machine that has lost one member's data is fit for the next.
func (c Candidate) carries(id uint64) bool {
	isSound := c.Fault == "" || c.Lost != 0 && c.Lost != id
	return c.Alive && isSound && !c.BelowMinVersion
}

package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// StepKind is what a Step does.
type StepKind int

// The kinds of steps. Nothing is the zero value.
const (
	Nothing StepKind = iota
	AddLearner
	Promote
	RemoveMember
	MoveMember
	WriteRecord
	DeleteRecord
)

// Step is the next change of etcd's membership, or of its records.
type Step struct {
	Kind    StepKind
	Machine registry.MachineID
	ID      uint64           // of the member to promote, remove or move
	PeerURL string           // of the learner to add, or where a member is now
	Record  *registry.Member // to write

	OfCopy bool              // it is about the learner that keeps a copy, and not about a control machine
	Copy   *registry.Learner // to write, with OfCopy
}

// ShowsIn says whether etcd's members have the result of this step. A step for a record has none.
func (s Step) ShowsIn(members []Member) bool {
	i := slices.IndexFunc(members, func(e Member) bool { return e.ID == s.ID })
	switch s.Kind {
	case AddLearner:
		return slices.ContainsFunc(members, func(e Member) bool { return e.Learner && e.PeerURL == s.PeerURL })
	case Promote:
		return i >= 0 && !members[i].Learner
	case RemoveMember:
		return i < 0
	case MoveMember:
		return i >= 0 && members[i].PeerURL == s.PeerURL
	}
	return false
}

func (s Step) String() string {
	verb := map[StepKind]string{
		Nothing:      "nothing",
		AddLearner:   "add learner ",
		Promote:      "promote ",
		RemoveMember: "remove ",
		MoveMember:   "follow the address of ",
		WriteRecord:  "write record of ",
		DeleteRecord: "delete record of ",
	}[s.Kind]
	if s.Kind == RemoveMember && s.Machine == "" {
		return fmt.Sprintf("%snobody's %x", verb, s.ID)
	}
	if s.OfCopy {
		return verb + string(CopyName(s.Machine))
	}
	return verb + string(s.Machine)
}

// Plan returns the next step towards the members wanted, and why; or
// Nothing, and what it waits for, which is empty when all is as it should be.
//
// Members that can't stay go first, then addresses are followed, then a learner is promoted,
// then one is added. A member that works is replaced before it goes. No step leaves fewer
// working members than the next decision of etcd needs, and none is added while one is down.
// The copy of the registry comes last, and gives way: etcd allows one learner, and an address once.
func Plan(s State) (Step, string) {
	s, learner := s.withoutCopy()
	m := survey(s)
	step, why := m.plan(s)
	takesAddress := learner != nil && step.PeerURL == learner.PeerURL
	if drop := dropCopy(learner, s.Copy); drop.Kind != Nothing && (step.Kind == AddLearner || takesAddress) {
		return drop, "the control machines are changing"
	}
	if step.Kind == Nothing {
		if step, why := m.planCopy(m.copier(s), learner, s.Copy); step.Kind != Nothing {
			return step, why
		}
	}
	return step, why
}

// plan is Plan for the control machines.
func (m members) plan(s State) (Step, string) {
	if step, why := m.leave(); step.Kind != Nothing || why != "" {
		return step, why
	}
	if step, why := m.move(); step.Kind != Nothing {
		return step, why
	}
	if step, why := m.record(s.Records); step.Kind != Nothing {
		return step, why
	}
	return m.change()
}

// members is the state, sorted out.
type members struct {
	wanted   int
	all      []Member
	learner  *Member
	voters   int
	living   int // voters that run
	machines []Candidate
	able     []Candidate                      // may become members, the best first
	machine  map[registry.MachineID]Candidate // registered
	member   map[registry.MachineID]bool
	votes    map[registry.MachineID]bool
}

func survey(s State) members {
	m := members{
		wanted:   s.Wanted,
		all:      s.Members,
		machines: s.Machines,
		machine:  make(map[registry.MachineID]Candidate, len(s.Machines)),
		member:   make(map[registry.MachineID]bool, len(s.Members)),
		votes:    make(map[registry.MachineID]bool, len(s.Members)),
	}
	for _, c := range s.Machines {
		m.machine[c.Machine] = c
	}
	for i, e := range s.Members {
		m.member[e.Machine] = true
		if e.Learner {
			m.learner = &s.Members[i]
			continue
		}
		m.voters++
		m.votes[e.Machine] = true
		if m.machine[e.Machine].carries(e.ID) {
			m.living++
		}
	}
	for _, c := range s.Machines {
		eligible := c.Peer != "" && c.Choice != registry.Choice_DEMOTED && !c.Outdated
		works := c.carries(0) && !c.Unreachable
		if eligible && works && !m.member[c.Machine] {
			m.able = append(m.able, c)
		}
	}
	slices.SortStableFunc(m.able, func(a, b Candidate) int { return claim(b) - claim(a) })
	return m
}

// claim is how good a choice a machine is as a control machine, apart from how long it has
// been up.
func claim(c Candidate) int {
	switch {
	case c.Choice == registry.Choice_DEMOTED:
		return -2
	case c.Choice == registry.Choice_PROMOTED:
		return 2
	case c.Relapsed: // its disk may be failing
		return -1
	case c.Lost != 0: // it takes its own place again
		return 1
	}
	return 0
}

func quorum(voters int) int { return voters/2 + 1 }

// leave removes members that can't wait for their replacement.
func (m members) leave() (Step, string) {
	for _, e := range m.all {
		why := m.mustGo(e)
		switch {
		case why == "":
			continue
		case e.Learner:
		case m.voters == 1 && m.machine[e.Machine].Machine == "": // the first moment of a cluster: that machine can't be removed
			return Step{}, fmt.Sprintf("the machine of the only etcd member, %s, has not registered yet", e.Machine)
		case m.voters == 1:
			return Step{}, fmt.Sprintf("the only etcd member, of %s, stays, though %s", e.Machine, why)
		case m.living < quorum(m.voters-1):
			return Step{}, fmt.Sprintf("removing the member of %s waits: only %d of the %d others are alive", e.Machine, m.living, m.voters-1)
		}
		return Step{Kind: RemoveMember, Machine: e.Machine, ID: e.ID}, why
	}
	return Step{}, ""
}

// mustGo says why a member goes at once; empty: it doesn't. One that is only down stays
// until an operator says otherwise, because it may come back.
func (m members) mustGo(e Member) string {
	c, registered := m.machine[e.Machine]
	switch {
	case !registered:
		return "its machine was removed"
	case e.Learner && !c.Alive:
		return "its machine died before it was a full member"
	case c.BelowMinVersion, e.Learner && c.Outdated:
		return "its clusterd is below the cluster's minimum version"
	case c.Alive && c.Fault != "" && c.Lost == e.ID, e.Learner && !c.carries(e.ID):
		return "its etcd member can't continue: " + c.Fault
	case c.Choice == registry.Choice_DEMOTED && (e.Learner || !c.carries(e.ID) && len(m.able) > 0):
		return c.unwanted()
	}
	return ""
}

// unwanted says why a machine is not to be a control machine.
func (c Candidate) unwanted() string {
	if c.Peer == "" {
		return "it has Control=no"
	}
	return "it was demoted"
}

// change goes towards the number of members wanted, and towards the machines wanted.
func (m members) change() (Step, string) {
	if m.learner != nil {
		return m.promote()
	}
	weakest := m.weakest()
	unwanted := weakest.Choice == registry.Choice_DEMOTED
	shrink := m.voters > m.wanted || unwanted && m.voters%2 == 0 && len(m.able) == 0
	outranked := len(m.able) > 0 && m.able[0].Choice == registry.Choice_PROMOTED && weakest.Choice != registry.Choice_PROMOTED
	goal := min(m.wanted, m.voters+len(m.able))
	if goal%2 == 0 {
		goal--
	}
	switch {
	case m.voters == m.wanted && !unwanted && !outranked:
		return Step{}, m.crowded()
	case unwanted && len(m.able) == 0 && !shrink:
		return Step{}, fmt.Sprintf("no other machine can take the place of %s; add one first", weakest.Name())
	case m.living < m.voters:
		return Step{}, fmt.Sprintf("%d of %d etcd members are down: bring them back, or remove them with clusterctl machine demote or remove", m.voters-m.living, m.voters)
	case shrink && unwanted:
		return m.remove(weakest), weakest.unwanted()
	case shrink:
		return m.remove(weakest), "another machine takes its place"
	case goal > m.voters:
		return add(m.able[0]), fmt.Sprintf("%d etcd members, %d possible", m.voters, goal)
	case unwanted || m.voters == m.wanted:
		return add(m.able[0]), "it takes the place of " + weakest.Name()
	}
	why := fmt.Sprintf("%d etcd members, %d wanted: waits for more machines to join", m.voters, m.wanted)
	if outranked {
		why += ", or for a control machine to be demoted"
	}
	return Step{}, why
}

// weakest is the voter to do without first: of those with the least claim, the one that
// has been up for the shortest time.
func (m members) weakest() Candidate {
	var found Candidate
	for _, c := range m.machines {
		if m.votes[c.Machine] && (found.Machine == "" || claim(c) <= claim(found)) {
			found = c
		}
	}
	return found
}

// crowded says that more machines were promoted than there are places; empty: not so.
func (m members) crowded() string {
	if len(m.able) == 0 || m.able[0].Choice != registry.Choice_PROMOTED {
		return ""
	}
	return fmt.Sprintf("all %d control machines were promoted, too; demote one of them first", m.voters)
}

func add(c Candidate) Step {
	return Step{Kind: AddLearner, Machine: c.Machine, PeerURL: PeerURL(c.Peer)}
}

func (m members) remove(c Candidate) Step {
	i := slices.IndexFunc(m.all, func(e Member) bool { return e.Machine == c.Machine })
	return Step{Kind: RemoveMember, Machine: c.Machine, ID: m.all[i].ID}
}

// nowhere is an address where nobody listens. It is used for a member whose new address
// another member still has.
const nowhere = "https://127.0.0.1:1"

// move tells etcd the new address of a member whose machine's address has changed. That
// machine may not count as alive until then: its agent needs the member. etcd does not allow
// an address twice: a member that is to get another's address waits until that one has moved,
// and two that swap addresses go by way of nowhere.
func (m members) move() (Step, string) {
	const why = "its machine's address has changed"
	owner, blocked := map[string]uint64{}, map[uint64]Step{}
	for _, e := range m.all {
		owner[e.PeerURL] = e.ID
	}
	for _, e := range m.all {
		machine := m.machine[e.Machine]
		step := Step{Kind: MoveMember, Machine: e.Machine, ID: e.ID, PeerURL: PeerURL(machine.Peer)}
		if !e.Started || machine.Peer == "" || step.PeerURL == e.PeerURL {
			continue
		}
		if owner[step.PeerURL] == 0 {
			return step, why
		}
		blocked[e.ID] = step
	}
	for _, e := range m.all {
		step, is := blocked[e.ID]
		if _, exchanged := blocked[owner[step.PeerURL]]; is && exchanged && owner[nowhere] == 0 {
			step.PeerURL = nowhere
			return step, why
		}
	}
	return Step{}, ""
}

// record makes the records agree with etcd's members.
func (m members) record(records map[registry.MachineID]*registry.Member) (Step, string) {
	for _, e := range m.all {
		want := &registry.Member{
			Version:        registry.RecordVersion,
			EtcdId:         e.ID,
			PeerUrl:        e.PeerURL,
			InitialCluster: m.initialCluster(),
			Promoted:       !e.Learner,
		}
		if c, ok := m.machine[e.Machine]; ok {
			want.Api, want.Gate, want.Gossip = c.API, c.Gate, c.Gossip
		}
		if !sameMember(records[e.Machine], want) {
			return Step{Kind: WriteRecord, Machine: e.Machine, Record: want}, "etcd's members changed"
		}
	}
	var stale registry.MachineID
	for machine := range records {
		if !m.member[machine] && (stale == "" || machine < stale) {
			stale = machine
		}
	}
	if stale != "" {
		return Step{Kind: DeleteRecord, Machine: stale}, "it is not an etcd member"
	}
	return Step{}, ""
}

// sameMember ignores the initial cluster: it matters only to a member's first
// start.
func sameMember(have, want *registry.Member) bool {
	return have != nil && have.EtcdId == want.EtcdId && have.PeerUrl == want.PeerUrl && have.Promoted == want.Promoted &&
		have.Api == want.Api && have.Gate == want.Gate && have.Gossip == want.Gossip
}

func (m members) initialCluster() string {
	parts := make([]string, len(m.all))
	for i, e := range m.all {
		parts[i] = string(e.Machine) + "=" + e.PeerURL
	}
	return strings.Join(parts, ",")
}

func (m members) promote() (Step, string) {
	switch {
	case !m.learner.Started:
		return Step{}, fmt.Sprintf("etcd member of %s has not started yet", m.learner.Machine)
	case m.living+1 < quorum(m.voters+1):
		return Step{}, fmt.Sprintf("promoting %s waits: only %d of %d members are alive", m.learner.Machine, m.living, m.voters)
	}
	return Step{Kind: Promote, Machine: m.learner.Machine, ID: m.learner.ID}, "its member runs as a learner"
}

// Obstacle says why a machine would not become a control machine, or not stop being
// one, if an operator chose so now. It is empty when nothing is in the way.
func Obstacle(s State, machine registry.MachineID, choice registry.Choice) string {
	s.Machines, s.Members = slices.Clone(s.Machines), slices.Clone(s.Members)
	for i := range s.Machines {
		if s.Machines[i].Machine == machine {
			if s.Machines[i].Outdated && choice == registry.Choice_PROMOTED {
				return s.Machines[i].Name() + " has a clusterd below the cluster's minimum version; upgrade it first"
			}
			if s.Machines[i].Unreachable && choice == registry.Choice_PROMOTED {
				return s.Machines[i].Name() + " accepts no incoming connections; clusterctl status has the fix"
			}
			s.Machines[i].Choice = choice
		}
	}
	// A member is removed once, and added and promoted once, at most.
	for id := uint64(1); id <= uint64(3*(s.Wanted+len(s.Members))); id++ {
		m := survey(s)
		if m.votes[machine] == (choice == registry.Choice_PROMOTED) && m.learner == nil {
			return ""
		}
		step, why := m.leave()
		if step.Kind == Nothing && why == "" {
			step, why = m.change()
		}
		switch step.Kind {
		case AddLearner:
			s.Members = append(s.Members, Member{ID: id, Machine: step.Machine, Learner: true, Started: true})
		case Promote:
			m.learner.Learner = false
		case RemoveMember:
			s.Members = slices.DeleteFunc(s.Members, func(e Member) bool { return e.Machine == step.Machine })
		default:
			return cmp.Or(why, "the choice would change nothing")
		}
	}
	return "the control machines are being changed; try again in a while"
}

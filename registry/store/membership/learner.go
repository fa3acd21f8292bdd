package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// With one voter, an ordinary machine keeps a copy of the registry as a learner that is never
// promoted. It has no record of a member, so nothing counts it as a control machine.

// copyPrefix begins that learner's name in etcd, which tells it from a learner that is to be promoted.
const copyPrefix = "copy-"

// CopyName is etcd's name for the learner that keeps a machine's copy.
func CopyName(m registry.MachineID) registry.MachineID { return copyPrefix + m }

// withoutCopy takes the learner that keeps the copy out of the members; nil: there is none.
// A learner has no name until it starts, so the record is written before it is added.
func (s State) withoutCopy() (State, *Member) {
	for i, e := range s.Members {
		name, isNamed := strings.CutPrefix(string(e.Machine), copyPrefix)
		isRecorded := s.Copy != nil && (e.ID == s.Copy.EtcdId || e.PeerURL == s.Copy.PeerUrl)
		if !e.Started && isRecorded {
			name, isNamed = s.Copy.Machine, true
		}
		if isNamed && e.Learner {
			e.Machine, s.Members = registry.MachineID(name), slices.Delete(slices.Clone(s.Members), i, i+1)
			return s, &e
		}
	}
	return s, nil
}

// AwaitsLearner says whether the next step depends on a learner's start or progress, which
// changes nothing in the registry. A machine that keeps a copy reports its progress.
func (s State) AwaitsLearner() bool {
	s, _ = s.withoutCopy()
	return slices.ContainsFunc(s.Members, func(e Member) bool { return e.Learner })
}

// copier returns the machine that is to keep the copy; its Machine is empty if none is. A machine
// that is down keeps its place, unless another can take it.
func (m members) copier(s State) Candidate {
	isUseful := m.wanted > 1 && len(m.all) == 1
	if !isUseful || s.KeysConfined {
		return Candidate{}
	}
	var best Candidate
	for _, c := range m.machines {
		isAddressTaken := m.all[0].PeerURL == PeerURL(c.Peer) // a dead machine's may be
		if !c.mayCopy() || m.member[c.Machine] || isAddressTaken {
			continue
		}
		c.Alive = c.Alive && !c.Unreachable // it can't be sent a snapshot
		isPresent := string(c.Machine) == s.Copy.GetMachine()
		if isPresent && c.Alive {
			return c
		}
		if !best.Alive && (c.Alive || isPresent) {
			best = c
		}
	}
	return best
}

func (c Candidate) mayCopy() bool {
	isAllowed := c.Choice != registry.Choice_DEMOTED || c.KeepCopy
	isAble := c.Copy != nil && !c.Outdated
	return isAllowed && c.Peer != "" && isAble
}

// planCopy returns the next step towards a copy on machine c, or towards none if c is empty.
func (m members) planCopy(c Candidate, learner *Member, record *registry.Learner) (Step, string) {
	if why := copyMustGo(c, learner, record); why != "" {
		return dropCopy(learner, record), why
	}
	const why = "there is only one control machine"
	url := PeerURL(c.Peer)
	if c.Machine == "" {
		return Step{}, ""
	}
	want := &registry.Learner{Version: registry.RecordVersion, Machine: string(c.Machine), PeerUrl: url}
	if learner != nil {
		want.EtcdId, want.PeerUrl = learner.ID, learner.PeerURL
		if !learner.Started {
			want.InitialCluster = fmt.Sprintf("%s,%s=%s", m.initialCluster(), CopyName(c.Machine), learner.PeerURL)
		}
	}
	switch {
	case !sameLearner(record, want):
		return Step{Kind: WriteRecord, OfCopy: true, Machine: c.Machine, Copy: want}, why
	case learner == nil:
		return Step{Kind: AddLearner, OfCopy: true, Machine: c.Machine, PeerURL: url}, why
	case learner.PeerURL != url:
		return Step{Kind: MoveMember, OfCopy: true, Machine: c.Machine, ID: learner.ID, PeerURL: url}, "its machine's address has changed"
	}
	return Step{}, ""
}

func sameLearner(have, want *registry.Learner) bool {
	return have.GetEtcdId() == want.EtcdId && have.GetPeerUrl() == want.PeerUrl && have.GetInitialCluster() == want.InitialCluster
}

// copyMustGo says why the present learner or its record goes; empty: it doesn't.
func copyMustGo(c Candidate, learner *Member, record *registry.Learner) string {
	switch {
	case record != nil && record.Machine != string(c.Machine), learner != nil && learner.Machine != c.Machine:
		return "it is no longer chosen for that"
	case learner != nil && c.Copy.GetLost() == learner.ID:
		return "its data can't be used"
	}
	return ""
}

// dropCopy removes the learner, and then its record.
func dropCopy(learner *Member, record *registry.Learner) Step {
	switch {
	case learner != nil:
		return Step{Kind: RemoveMember, OfCopy: true, Machine: learner.Machine, ID: learner.ID}
	case record != nil:
		return Step{Kind: DeleteRecord, OfCopy: true, Machine: registry.MachineID(record.Machine)}
	}
	return Step{}
}

// CanHaveThree says whether three machines may be control machines. That ends the demotions of
// machines that keep a copy.
func CanHaveThree(all []Candidate) bool {
	n := 0
	for _, c := range all {
		if c.Peer != "" && (c.Choice != registry.Choice_DEMOTED || c.KeepCopy) {
			n++
		}
	}
	return n >= 3
}

// CopyObstacle says why a machine would keep no copy if it were demoted for that; empty: it would.
func CopyObstacle(s State, machine registry.MachineID) string {
	s.Machines = slices.Clone(s.Machines)
	i := slices.IndexFunc(s.Machines, func(c Candidate) bool { return c.Machine == machine })
	if i < 0 {
		return "it is not registered"
	}
	c := &s.Machines[i]
	c.KeepCopy = true
	switch {
	case s.Wanted == 1:
		return "the cluster was created with --members=1"
	case s.KeysConfined:
		return "an application has --no-control-machines, and its units could run beside the cluster's keys there"
	case c.Peer == "":
		return "it is a worker, or has Control=no"
	case c.Outdated:
		return "its clusterd is too old; upgrade it first"
	case c.Copy == nil:
		return "it has not reported yet; try again"
	case CanHaveThree(s.Machines):
		return "there are enough machines for three control machines, which need none; see clusterctl machine promote"
	}
	return ""
}

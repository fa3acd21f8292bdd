package membership_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// site is a registry's state with an etcd that carries out the plan.
type site struct {
	membership.State
	t      *testing.T
	lastID uint64
}

// newSite has one voter, m1.
func newSite(t *testing.T, wanted int) *site {
	return &site{State: state(wanted, "m1", "m1", "m1"), t: t}
}

// has replaces the machines, which are written as for state. The name of one that is too old for
// a copy begins with "old".
func (s *site) has(machines string) {
	s.Machines = state(0, machines, "", "").Machines
	for i, c := range s.Machines {
		s.Machines[i].Copy = &registry.LearnerReport{}
		s.Machines[i].Outdated = strings.HasPrefix(string(c.Machine), "old")
	}
}

// step carries out the next step, and fails where etcd would refuse it.
func (s *site) step() membership.Step {
	s.t.Helper()
	step, _ := membership.Plan(s.State)
	i := slices.IndexFunc(s.Members, func(e membership.Member) bool { return e.ID == step.ID })
	for _, e := range s.Members {
		if e.PeerURL == step.PeerURL || e.Learner && step.Kind == membership.AddLearner {
			s.t.Fatalf("etcd refuses to %s beside %+v", step, e)
		}
	}
	switch {
	case step.Kind == membership.AddLearner:
		s.lastID++
		s.Members = append(s.Members, membership.Member{ID: s.lastID, Machine: step.Machine, PeerURL: step.PeerURL, Learner: true})
	case step.Kind == membership.Promote:
		if s.Records[step.Machine] == nil {
			s.t.Fatalf("%s, which is no control machine", step)
		}
		s.Members[i].Learner = false
	case step.Kind == membership.RemoveMember:
		s.Members = slices.Delete(s.Members, i, i+1)
	case step.Kind == membership.MoveMember:
		s.Members[i].PeerURL = step.PeerURL
	case step.OfCopy:
		s.Copy = step.Copy
	case step.Kind == membership.WriteRecord:
		s.Records[step.Machine] = step.Record
	case step.Kind == membership.DeleteRecord:
		delete(s.Records, step.Machine)
	}
	if s.Records[registry.MachineID(s.Copy.GetMachine())] != nil {
		s.t.Fatalf("after %s, a machine has both records", step)
	}
	return step
}

// startLearners starts those that have a record.
func (s *site) startLearners() {
	for i, e := range s.Members {
		if e.ID == s.Copy.GetEtcdId() {
			s.Members[i].Machine, s.Members[i].Started = membership.CopyName(registry.MachineID(s.Copy.Machine)), true
		} else if s.Records[e.Machine] != nil {
			s.Members[i].Started = true
		}
	}
}

// settle plays the plan to its end, and returns the names of the members.
func (s *site) settle() string {
	s.t.Helper()
	for range 100 {
		s.startLearners()
		if s.step().Kind != membership.Nothing {
			continue
		}
		var names []string
		for _, e := range s.Members {
			names = append(names, string(e.Machine))
		}
		all := strings.Join(names, " ")
		if strings.Contains(all, "copy-") != (s.Copy != nil) {
			s.t.Fatalf("members %s have the record %v", all, s.Copy)
		}
		return all
	}
	s.t.Fatalf("the plan has no end: %+v", s.State)
	return ""
}

func TestWhichMachineKeepsACopy(t *testing.T) {
	for _, test := range []struct {
		name    string
		wanted  int
		history string // the machines, as they change
		want    string
	}{
		{"one machine has none", 3, "m1", "m1"},
		{"the second keeps it", 3, "m1 m2", "m1 copy-m2"},
		{"also where five are wanted", 5, "m1 m2", "m1 copy-m2"},
		{"not with --members=1", 1, "m1 m2", "m1"},
		{"not a worker", 3, "m1 m2!", "m1"},
		{"but one beside workers", 3, "m1 m2! m3 m4!", "m1 copy-m3"},
		{"not a demoted one", 3, "m1 m2_", "m1"},
		{"not an older release", 3, "m1 old2", "m1"},
		{"not a dead one", 3, "m1 m2-", "m1"},
		{"a demotion ends it", 3, "m1 m2; m1 m2_", "m1"},
		{"so does Control=no", 3, "m1 m2; m1 m2!", "m1"},
		{"and a removal", 3, "m1 m2; m1", "m1"},
		{"it outlasts a death", 3, "m1 m2; m1 m2-", "m1 copy-m2"},
		{"unless another can keep it", 3, "m1 m2; m1 m2- m3", "m1 copy-m3"},
		{"in whichever order they are", 3, "m1 m2; m1 m3 m2-", "m1 copy-m3"},
		{"three machines need none", 3, "m1 m2; m1 m2 m3", "m1 m2 m3"},
		{"a dead one blocks no promotion", 3, "m1 m2; m1 m2- m3 m4", "m1 m3 m4"},
		{"two that remain both vote", 3, "m1 m2 m3; m1 m2", "m1 m2"},
		{"the control machine hands over", 3, "m1 m2; m1_ m2", "m2"},
		{"a successor has the same address", 3, "m1 m2; m1 m3@m2", "m1 copy-m3"},
		{"its address changes", 3, "m1 m2; m1 m2@x", "m1 copy-m2"},
		{"the two exchange addresses", 3, "m1 m2; m1@m2 m2@m1", "m1 copy-m2"},
		{"the voter gets the dead one's", 3, "m1 m2; m1@m2 m2-", "m1"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s, got := newSite(t, test.wanted), ""
			for machines := range strings.SplitSeq(test.history, ";") {
				s.has(machines)
				got = s.settle()
			}
			if got != test.want || s.AwaitsLearner() {
				t.Errorf("members %q, want %q; the leader polls: %t", got, test.want, s.AwaitsLearner())
			}
		})
	}
}

func TestChangesOfACopy(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*site)
		wantID uint64 // the first learner has 1
	}{
		"a fault keeps the learner":       {func(s *site) { s.Machines[1].Copy.Fault = "disk full" }, 1},
		"lost data gets a new one":        {func(s *site) { s.Machines[1].Copy.Lost = 1 }, 2},
		"a lost record is written again":  {func(s *site) { s.Copy = nil }, 1},
		"an operator has removed it":      {func(s *site) { s.Members = s.Members[:1] }, 2},
		"its machine is downgraded":       {func(s *site) { s.Machines[1].Outdated = true }, 0},
		"a set must stay away from keys":  {func(s *site) { s.KeysConfined = true }, 0},
		"it is demoted to keep that copy": {func(s *site) { s.Machines[1].Choice, s.Machines[1].KeepCopy = registry.Choice_DEMOTED, true }, 1},
	} {
		s := newSite(t, 3)
		s.has("m1 m2")
		s.settle()
		test.change(s)
		if s.settle(); s.Copy.GetEtcdId() != test.wantID || s.Copy.GetInitialCluster() != "" {
			t.Errorf("%s: %v, want learner %d, started", name, s.Copy, test.wantID)
		}
	}
}

func TestCopyObstacle(t *testing.T) {
	for _, test := range []struct {
		wanted         int
		machines, want string // about the second
	}{
		{3, "m1 m2", ""},
		{3, "m1 m2_ m3! m4_", ""},
		{1, "m1 m2", "--members=1"},
		{3, "m1 m2!", "worker"},
		{3, "m1 old2", "upgrade"},
		{3, "m1 m2_ m3", "enough machines"},
	} {
		s := newSite(t, test.wanted)
		s.has(test.machines)
		if got := membership.CopyObstacle(s.State, s.Machines[1].Machine); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: %q, want %q", test.machines, got, test.want)
		}
	}
}

// However the plan is interrupted, the second machine never gets a vote, and a third ends the copy.
func TestCopy_Property(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, s := rand.New(rand.NewPCG(seed, 2)), newSite(t, 3)
			others := []string{"", "m2", "m2-", "m2_", "m2!", "m2@x", "m3@m2", "m2- m3", "m2 m3-", "old2"}
			for range 30 {
				s.has("m1 " + others[random.IntN(len(others))])
				for range random.IntN(5) {
					if step := s.step(); step.Kind != membership.Nothing && !step.OfCopy {
						t.Fatalf("%s with %+v", step, s.Machines)
					}
				}
				if random.IntN(2) == 0 {
					s.startLearners()
				}
			}
			end := [][2]string{{"m1 m2", "m1 copy-m2"}, {"m1 m2 m3", "m1 m2 m3"}}[seed%2]
			s.has(end[0])
			if got := s.settle(); got != end[1] {
				t.Errorf("members %q, want %q", got, end[1])
			}
		})
	}
}

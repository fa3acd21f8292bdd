//test:norace it computes in one goroutine
package membership_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// state reads machines ("m2-" is dead, "m2!" can't be a member, "m2@x" is at x now; "m2+" is
// promoted, "m2_" demoted, "m2%" has a full disk, "m2#" has lost its member's data, "m2*" again),
// members
// ("m2~" is a learner, "m2~?" one that has not started) and records, all in order.
func state(wanted int, machines, members, records string) membership.State {
	s := membership.State{Wanted: wanted, Records: make(map[registry.MachineID]*registry.Member)}
	for _, m := range strings.Fields(machines) {
		id, at, _ := strings.Cut(strings.TrimRight(m, "-!+_%#*"), "@")
		c := membership.Candidate{Machine: registry.MachineID(id), Peer: cmp.Or(at, id) + ":7423", Alive: !strings.HasSuffix(m, "-")}
		for _, mark := range m {
			switch mark {
			case '!':
				c.Peer = ""
			case '+':
				c.Choice = registry.Choice_PROMOTED
			case '_':
				c.Choice = registry.Choice_DEMOTED
			case '*':
				c.Relapsed = true
			case '%':
				c.Fault = "disk full"
			case '#':
				c.Fault, c.Lost = "set back", member(id, false, true).ID
			}
		}
		s.Machines = append(s.Machines, c)
	}
	for _, m := range strings.Fields(members) {
		s.Members = append(s.Members, member(strings.TrimRight(m, "~?"), strings.Contains(m, "~"), !strings.HasSuffix(m, "?")))
	}
	for _, r := range strings.Fields(records) {
		e := member(strings.TrimRight(r, "~"), strings.HasSuffix(r, "~"), true)
		s.Records[e.Machine] = &registry.Member{Version: 1, EtcdId: e.ID, PeerUrl: e.PeerURL, Promoted: !e.Learner}
	}
	return s
}

func member(machine string, learner, started bool) membership.Member {
	var id uint64
	for _, c := range machine {
		id = id*256 + uint64(c)
	}
	return membership.Member{
		ID:      id,
		Machine: registry.MachineID(machine),
		PeerURL: membership.PeerURL(machine + ":7423"),
		Learner: learner,
		Started: started,
	}
}

func TestPlan(t *testing.T) {
	for _, test := range []struct {
		name                       string
		machines, members, records string
		wanted                     int
		want                       string
	}{
		{"one machine is enough for one", "m1", "m1", "m1", 1, "nothing: "},
		{"one machine waits for more", "m1", "m1", "m1", 3, "nothing: pin:waits-for-3 1 3"},
		{"two machines would be an even number", "m1 m2", "m1", "m1", 3, "nothing: pin:waits-for-3 1 3"},
		{"a dead machine is not a candidate", "m1 m2 m3-", "m1", "m1", 3, "nothing: pin:waits-for-3 1 3"},
		{"nor one without a peer address", "m1 m2 m3!", "m1", "m1", 3, "nothing: pin:waits-for-3 1 3"},
		{"three machines: the first to join comes first", "m1 m3 m2", "m1", "m1", 3, "add learner m3: pin:m3-grows-1 1 3"},
		{"the first member gets its record", "m1", "m1", "", 3, "write record of m1: pin:m1-changed"},
		{"a learner gets its record", "m1 m2 m3", "m1 m2~?", "m1", 3, "write record of m2: pin:m2-changed"},
		{"a learner is waited for", "m1 m2 m3", "m1 m2~?", "m1 m2~", 3, "nothing: pin:not-started m2"},
		{"a learner that runs is promoted", "m1 m2 m3", "m1 m2~", "m1 m2~", 3, "promote m2: pin:learner-runs"},
		{"a promotion is recorded", "m1 m2 m3", "m1 m2", "m1 m2~", 3, "write record of m2: pin:m2-changed"},
		{"two go on to three", "m1 m2 m3", "m1 m2", "m1 m2", 3, "add learner m3: pin:m3-grows-2 2 3"},
		{"three of three", "m1 m2 m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "nothing: "},
		{"three go on to five", "m1 m2 m3 m4 m5", "m1 m2 m3", "m1 m2 m3", 5, "add learner m4: pin:m4-grows-3 3 5"},
		{"four machines stay at three", "m1 m2 m3 m4", "m1 m2 m3", "m1 m2 m3", 5, "nothing: pin:waits-for-5 3 5"},
		{"a learner that died makes room", "m1 m2- m3", "m1 m2~?", "m1 m2~", 3, "remove m2: pin:learner-died"},
		{"a dead member stays", "m1 m2- m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "nothing: "},
		{"nobody joins while one is dead", "m1 m2- m3 m4 m5", "m1 m2 m3", "m1 m2 m3", 5, "nothing: pin:members-down 1 3 demote remove"},
		{"a removed machine's member goes first", "m1 m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "remove m2: pin:machine-removed"},
		{"then its record", "m1 m3 m4", "m1 m3", "m1 m2 m3", 3, "delete record of m2: pin:not-a-member"},
		{"then another comes", "m1 m3 m4", "m1 m3", "m1 m3", 3, "add learner m4: pin:m4-grows-2 2 3"},
		{"a removal waits for a quorum of the rest", "m1 m3- m4", "m1 m2 m3", "m1 m2 m3", 3, "nothing: pin:m2-waits-for-quorum m2 1 2"},
		{"the only member stays", "m2 m3", "m1", "m1", 3, "nothing: pin:only-member m1"},
		{"an address is followed", "m1 m2@x m3@y", "m1 m2 m3", "m1 m2 m3", 3, "follow the address of m2: pin:m2-moved"},
		{"one that another member has waits", "m1 m2@m3 m3-", "m1 m2 m3", "m1 m2 m3", 3, "nothing: "},
		{"its owner goes first", "m1 m2@m3 m3@x", "m1 m2 m3", "m1 m2 m3", 3, "follow the address of m3: pin:m3-moved"},
		{"two exchange theirs", "m1 m2@m3 m3@m2", "m1 m2 m3", "m1 m2 m3", 3, "follow the address of m2: pin:m2-moved"},
		{"also before the machine counts as alive", "m1 m2@x- m3", "m1 m2 m3", "m1 m2 m3", 3, "follow the address of m2: pin:m2-moved"},
		{"who left goes before", "m1 m3@x", "m1 m2 m3", "m1 m2 m3", 3, "remove m2: pin:machine-removed"},
		{"a member without room stays", "m1 m2% m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "nothing: "},
		{"and is not counted on", "m1 m2% m4", "m1 m2 m3", "m1 m2 m3", 3, "nothing: pin:m3-waits-for-quorum m3 1 2"},
		{"a learner without room goes", "m1 m2% m3 m4", "m1 m2~?", "m1 m2~", 3, "remove m2: pin:disk-full disk full"},
		{"and is not chosen again", "m1 m2% m3 m4", "m1", "m1", 3, "add learner m3: pin:m3-grows-1 1 3"},
		{"a member without its data goes", "m1 m2# m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "remove m2: pin:data-lost set back"},
		{"its machine comes first for the place", "m1 m3 m4 m2#", "m1 m3", "m1 m3", 3, "add learner m2: pin:m2-grows-2 2 3"},
		{"not when that happens again", "m1 m3 m2#* m4", "m1 m3", "m1 m3", 3, "add learner m4: pin:m4-grows-2 2 3"},
		{"unless there is no other", "m1 m3 m2#*", "m1 m3", "m1 m3", 3, "add learner m2: pin:m2-grows-2 2 3"},
		{"a promoted machine comes in", "m1 m2 m3 m4 m5+", "m1 m2 m3", "m1 m2 m3", 3, "add learner m5: pin:replaces-m3 m3"},
		{"then the one goes that is up shortest", "m3 m1 m2 m5+", "m1 m2 m3 m5", "m1 m2 m3 m5", 3, "remove m2: pin:replaced"},
		{"no even number for a promotion", "m1 m2+", "m1", "m1", 3, "nothing: pin:waits-for-join-or-demotion 1 3"},
		{"a demoted one is replaced first", "m1_ m2 m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "add learner m4: pin:replaces-m1 m1"},
		{"and goes then", "m1_ m2 m3 m4", "m1 m2 m3 m4", "m1 m2 m3 m4", 3, "remove m1: pin:demoted"},
		{"a dead one goes first", "m1_- m2 m3 m4", "m1 m2 m3", "m1 m2 m3", 3, "remove m1: pin:demoted"},
		{"neither goes without a successor", "m1_- m2 m3 m4_", "m1 m2 m3", "m1 m2 m3", 3, "nothing: pin:no-successor m1"},
		{"the only one hands over", "m1_ m2", "m1 m2", "m1 m2", 3, "remove m1: pin:demoted"},
		{"all machines gone removes nobody", "", "m1 m2 m3", "m1 m2 m3", 3, "nothing: pin:m1-waits-for-quorum m1 0 2"},
	} {
		t.Run(test.name, func(t *testing.T) {
			step, why := membership.Plan(state(test.wanted, test.machines, test.members, test.records))
			if got := fmt.Sprintf("%s: %s", step, why); !golden.Equal(t, got, test.want) {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}

func TestObstacle(t *testing.T) {
	const promote, demote = registry.Choice_PROMOTED, registry.Choice_DEMOTED
	for _, test := range []struct {
		machines, members string
		machine           registry.MachineID
		choice            registry.Choice
		want              string
	}{
		{"m1 m2 m3 m4_", "m1 m2 m3", "m4", promote, ""},
		{"m1 m2 m3 m4", "m1 m2 m3", "m1", demote, ""},
		{"m1 m2", "m1", "m1", demote, ""},
		{"m1 m2 m3- m4", "m1 m2 m3", "m3", demote, ""},
		{"m1 m2 m3", "m1 m2 m3", "m1", promote, ""},
		{"m1 m2 m3", "m1 m2 m3", "m1", demote, "pin:no-successor m1"},
		{"m1 m2", "m1", "m2", promote, "pin:waits-for-join-or-demotion 1 3"},
		{"m1+ m2+ m3+ m4", "m1 m2 m3", "m4", promote, "pin:all-promoted 3"},
		{"m1 m2 m3% m4", "m1 m2 m3", "m4", promote, "pin:members-down 1 3 demote remove"},
	} {
		if got := membership.Obstacle(state(3, test.machines, test.members, ""), test.machine, test.choice); !golden.Equal(t, got, test.want) {
			t.Errorf("%s %s of %s: got %q, want %q", test.choice, test.machine, test.machines, got, test.want)
		}
	}
}

func TestPlan_InitialClusterNamesAll(t *testing.T) {
	step, _ := membership.Plan(state(3, "m1 m2 m3", "m1 m2~?", "m1"))
	want := "m1=https://m1:7423,m2=https://m2:7423"
	if step.Record.GetInitialCluster() != want || step.Record.GetPromoted() {
		t.Errorf("got %v, want a learner's record with initial cluster %s", step.Record, want)
	}
}

// TestPlan_Property plays machines that join, die, come back, lose their data, are
// promoted, demoted and removed against the plan: at most one learner, a quorum alive whenever it was
// before the step, and, once all is calm, an odd number and an empty plan.
func TestPlan_Property(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 1))
		s := state([]int{1, 3, 5}[random.IntN(3)], "m1", "m1", "m1")
		joined := 1
		for range 60 {
			joined = disturb(random, &s, joined)
			for range random.IntN(4) {
				carryOut(t, seed, &s)
			}
		}
		for i := range s.Machines {
			s.Machines[i].Alive, s.Machines[i].Fault = true, ""
		}
		for range 100 {
			carryOut(t, seed, &s)
		}
		step, why := membership.Plan(s)
		if step.Kind != membership.Nothing {
			t.Fatalf("seed %d: after 100 steps the plan still wants %s", seed, step)
		}
		willing := slices.DeleteFunc(slices.Clone(s.Machines), func(c membership.Candidate) bool { return c.Choice == registry.Choice_DEMOTED })
		if goal := min(s.Wanted, len(willing)); len(s.Members) < goal-1 || len(s.Members) > s.Wanted {
			t.Fatalf("seed %d: ends with %d members of %d possible (%s)", seed, len(s.Members), goal, why)
		}
	}
}

// disturb changes the world as it does by itself, but never kills or removes a
// majority of the members, which no plan could help against.
func disturb(random *rand.Rand, s *membership.State, joined int) int {
	switch i := random.IntN(len(s.Machines)); random.IntN(7) {
	case 0:
		joined++
		id := fmt.Sprintf("m%d", joined)
		s.Machines = append(s.Machines, membership.Candidate{Machine: registry.MachineID(id), Peer: id + ":7423", Alive: true})
	case 1:
		s.Machines[i].Alive = false
		if !healthy(*s) {
			s.Machines[i].Alive = true
		}
	case 2:
		s.Machines[i].Alive, s.Machines[i].Fault = true, ""
	case 3:
		j := random.IntN(len(s.Machines)) // perhaps the same
		s.Machines[i].Peer, s.Machines[j].Peer = fmt.Sprintf("at%d:7423", random.Int()), s.Machines[i].Peer
	case 4:
		if len(s.Machines) > 1 {
			was := s.Machines
			s.Machines = append(append([]membership.Candidate(nil), was[:i]...), was[i+1:]...)
			if !healthy(*s) {
				s.Machines = was
			}
		}
	case 5:
		s.Machines[i].Choice = registry.Choice(random.IntN(3))
	case 6:
		was := s.Machines[i]
		s.Machines[i].Fault, s.Machines[i].Lost = "set back", member(string(was.Machine), false, true).ID
		if !healthy(*s) {
			s.Machines[i] = was
		}
	}
	for i, e := range s.Members {
		if !e.Started && random.IntN(2) == 0 {
			s.Members[i].Started = true
		}
	}
	return joined
}

func healthy(s membership.State) bool {
	voters, living := count(s)
	return living >= voters/2+1
}

func count(s membership.State) (voters, living int) {
	alive := make(map[registry.MachineID]bool)
	for _, c := range s.Machines {
		alive[c.Machine] = c.Alive && c.Fault == ""
	}
	for _, e := range s.Members {
		if e.Learner {
			continue
		}
		voters++
		if alive[e.Machine] {
			living++
		}
	}
	return voters, living
}

func carryOut(t *testing.T, seed uint64, s *membership.State) {
	t.Helper()
	step, _ := membership.Plan(*s)
	switch step.Kind {
	case membership.AddLearner:
		if voters, living := count(*s); living < voters {
			t.Fatalf("seed %d: %s while only %d of %d are alive", seed, step, living, voters)
		}
		s.Members = append(s.Members, member(string(step.Machine), true, false))
	case membership.Promote, membership.RemoveMember:
		var rest []membership.Member
		for _, e := range s.Members {
			if e.ID != step.ID {
				rest = append(rest, e)
			} else if step.Kind == membership.Promote {
				e.Learner = false
				rest = append(rest, e)
			}
		}
		s.Members = rest
	case membership.MoveMember:
		if slices.ContainsFunc(s.Members, func(e membership.Member) bool { return e.PeerURL == step.PeerURL }) {
			t.Fatalf("seed %d: %s to %s, which etcd refuses: another one has it", seed, step, step.PeerURL)
		}
		for i := range s.Members {
			if s.Members[i].ID == step.ID {
				s.Members[i].PeerURL = step.PeerURL
			}
		}
	case membership.WriteRecord:
		s.Records[step.Machine] = step.Record
	case membership.DeleteRecord:
		delete(s.Records, step.Machine)
	}
	learners := 0
	for _, e := range s.Members {
		if e.Learner {
			learners++
		}
	}
	if learners > 1 || !healthy(*s) {
		t.Fatalf("seed %d: %s leaves %d learners, or no quorum: %+v", seed, step, learners, s.Members)
	}
	for i := range s.Members { // a live machine starts its member sooner or later
		s.Members[i].Started = true
	}
}

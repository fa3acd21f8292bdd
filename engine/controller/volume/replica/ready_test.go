package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// site is a dataset on machines a to d. At first a holds it, and b is in sync.
type site struct {
	State
	t        *testing.T
	machines map[string]Machine
	events   string
}

func newSite(t *testing.T) *site {
	term := &registry.Term{Epoch: 1, Count: 1}
	s := &site{t: t, machines: map[string]Machine{}, State: State{
		Dataset: &registry.Dataset{Volumes: []string{"data"}, Copies: 2, MaxLossMs: 60_000, Term: term, Started: true, Primary: "a", Standbys: []string{"b"}},
		Reports: map[string]*registry.DatasetReplica{"a": {Term: term, Live: term}},
		Epoch:   1, Wanted: true, Fits: map[string]Fit{}, Now: time.Unix(1, 0),
	}}
	s.Cluster = s
	s.syncs("b")
	return s
}

func (s *site) Machine(id string) Machine {
	m, set := s.machines[id]
	m.Name, m.Ready = id, m.Ready || !set
	return m
}

func (*site) Occupied(string) string { return "" }

func (s *site) Refuses(id string) string {
	if !s.Machine(id).Ready {
		return "is dead"
	}
	return s.Fits[id].Misfit
}

func (s *site) Standby(members []string) string {
	for _, id := range []string{"a", "b", "c", "d"} {
		if !slices.Contains(members, id) && s.Refuses(id) == "" {
			return id
		}
	}
	return ""
}

// syncs gives a standby a current copy. The primary follows the grant that includes it.
func (s *site) syncs(id string) {
	s.Reports[id] = &registry.DatasetReplica{Term: s.Dataset.Term, Complete: true}
	if s.Dataset.Grant != nil {
		s.Dataset = Decide(s.State).Dataset
		s.follows()
	}
	primary := s.Reports[s.Dataset.Primary]
	primary.InSync = append(primary.InSync, id)
}

func (s *site) votes(id string, sequence int, behindMs int64) {
	r := s.Reports[id]
	r.Term, r.Newest, r.BehindMs = s.Dataset.Term, fmt.Sprintf("1.1.%d.00000000", sequence), behindMs
}

func (s *site) breaks(id string) {
	s.Reports[id].Broken, s.Reports[id].BrokenTerm = "bad superblock", s.Dataset.Term
}

// after decides now, and whenever a decision asks for it within some time. Then it checks the roles.
func (s *site) after(d time.Duration, want string) {
	s.t.Helper()
	for end := s.Now.Add(d); ; {
		var next Decision
		for range 3 { // each write of the record is followed by a decision
			next = Decide(s.State)
			s.Dataset, s.Since, s.events = next.Dataset, next.Lasting, s.events+next.Event
		}
		if s.Now = s.Now.Add(next.Again); next.Again == 0 || s.Now.After(end) {
			s.Now = end
			break
		}
	}
	got := fmt.Sprint(s.Dataset.Primary, " ", s.Dataset.Standbys)
	if s.Dataset.Successor != "" {
		got += " to " + s.Dataset.Successor
	}
	if s.Dataset.InElection() {
		got += " electing"
	}
	if got != want {
		s.t.Fatalf("got %q, want %q: %v", got, want, s.Dataset)
	}
}

func (s *site) says(text, words string) {
	s.t.Helper()
	if !strings.Contains(text, words) || words == "" && text != "" {
		s.t.Errorf("got %q, want %q", text, words)
	}
}

func TestUnreadyStandbyIsNamedAndReplaced(t *testing.T) {
	for _, tt := range []struct {
		words string
		after time.Duration
		spoil func(*site)
	}{
		{"port 80", time.Minute, func(s *site) { s.Fits["b"] = Fit{Misfit: "port 80"} }},
		{"cordoned", ReplaceAfter, func(s *site) { s.Fits["b"] = Fit{Cordoned: true} }},
		{"image db:1: denied", ReplaceAfter, func(s *site) { s.Fits["b"] = Fit{Image: "db:1", ImageProblem: "denied"} }},
		{"still pulling", 30 * time.Minute, func(s *site) { s.Fits["b"] = Fit{Image: "db:1"} }},
		{"bad superblock", 10 * time.Second, func(s *site) { s.breaks("b") }},
		{"damaged", ReplaceAfter, func(s *site) { s.Reports["b"].Damage = "data/f" }},
		{"full", ReplaceAfter, func(s *site) { s.Reports["a"].StandbyProblems = map[string]string{"b": "full"} }},
		{"3 snapshots", 30 * time.Minute, func(s *site) { s.Reports["a"].MissingSnapshots = map[string]string{"b": "lacks 3 snapshots"} }},
	} {
		t.Run(tt.words, func(t *testing.T) {
			s := newSite(t)
			tt.spoil(s)
			s.after(tt.after-time.Second, "a [b]")
			s.says(s.Dataset.Unready["b"], tt.words)
			s.after(time.Second, "a [b c]")
			s.Since = nil // a new leader
			s.after(0, "a [b c]")
			s.says(s.Dataset.Unready["b"], tt.words)
			s.after(time.Hour, "a [b c]")
			s.syncs("c")
			s.after(0, "a [c]")
			s.says(s.Dataset.Unready["b"], "")
		})
	}
}

func TestPassingFlawsChangeNothing(t *testing.T) {
	s := newSite(t)
	for range 30 {
		for _, fit := range []Fit{{Misfit: "a job runs"}, {Image: "db:2"}, {}} {
			s.Fits["b"] = fit
			s.after(4*time.Second, "a [b]")
			s.says(s.Dataset.Unready["b"], "")
		}
	}
	s.machines["b"], s.Fits["b"] = Machine{Ready: true, Leaving: true}, Fit{Misfit: "is being drained"}
	s.after(time.Hour, "a [b]")
	s.says(s.Dataset.Unready["b"], "")
}

func TestFlawOfAllMachinesCostsOneMoreCopy(t *testing.T) {
	s := newSite(t)
	for _, id := range []string{"b", "c", "d"} {
		s.Fits[id] = Fit{Image: "db:1", ImageProblem: "denied"}
	}
	s.after(time.Hour, "a [b c]")
	s.syncs("c")
	s.after(time.Hour, "a [b c]")
	s.machines["b"] = Machine{Ready: true, Leaving: true, Drained: true}
	s.after(0, "a [c d]")
}

func TestOnlyStandbyStaysThoughUnready(t *testing.T) {
	s := newSite(t)
	s.Fits = map[string]Fit{"b": {Misfit: "no"}, "c": {Misfit: "no"}, "d": {Misfit: "no"}}
	s.after(time.Hour, "a [b]")
	s.says(s.Dataset.Waits, "")
}

func TestNewestDataIsPromotedAndThenMoves(t *testing.T) {
	s := newSite(t)
	s.Fits["b"], s.machines["a"] = Fit{Misfit: "port 80"}, Machine{Fenced: true}
	s.after(0, "a [b] electing")
	s.votes("b", 9, 3000)
	s.after(0, "b [a]")
	s.Reports["b"] = &registry.DatasetReplica{Term: s.Dataset.Term, Live: s.Dataset.Term}
	s.after(5*time.Second, "b [a c] to c")
	s.Fits["b"] = Fit{}
	s.after(0, "b [a c]")
}

func TestReadinessOnlyBreaksATie(t *testing.T) {
	for sequence, want := range map[int]string{9: "c [a b]", 10: "b [a c]"} {
		for _, spoil := range []func(*site){func(s *site) { s.Fits["b"] = Fit{Misfit: "no"} }, func(s *site) { s.Fits["b"] = Fit{Image: "db:1"} }} {
			s := newSite(t)
			s.Dataset.Copies, s.Dataset.Standbys, s.machines["a"] = 3, []string{"b", "c"}, Machine{Fenced: true}
			s.syncs("c")
			spoil(s)
			s.after(0, "a [b c] electing")
			s.votes("b", sequence, 3000)
			s.votes("c", 9, 3000)
			s.after(0, want)
		}
	}
}

func TestNothingMovesOntoABadCopy(t *testing.T) {
	for words, spoil := range map[string]func(*site){"damaged": func(s *site) { s.Reports["b"].Damage = "f" }, "broken": func(s *site) { s.breaks("b") }} {
		s := newSite(t)
		spoil(s)
		s.Dataset.MoveTo, s.machines["a"] = "b", Machine{Ready: true, Leaving: true}
		s.after(0, "a [b]")
		s.says(s.Dataset.Declined, words)
		s.after(ReplaceAfter, "a [b c] to c")
	}
}

func TestDamagedPrimaryHandsOver(t *testing.T) {
	s := newSite(t)
	s.Reports["a"].Damage = "f"
	s.after(0, "a [b] to b")
	s.Reports["a"].CaughtUp, s.Reports["a"].HandedOver = "b", "1.1.9.00000000"
	s.after(0, "b [a]")
	s.says(s.events, "no write was lost")
}

func TestPrimaryWithABrokenPoolFailsOver(t *testing.T) {
	s := newSite(t)
	s.Wanted = false
	s.breaks("a")
	s.after(time.Hour, "a [b]")
	s.Wanted = true
	s.after(0, "a [b] electing")
	s.votes("b", 9, 3602_500)
	s.after(time.Minute, "a [b] electing") // its pool may be back, under the old order
	s.breaks("a")
	s.after(0, "b [a]")
	s.says(s.events, "up to 3 s of writes")
}

func TestPoolThatComesBackLosesNothing(t *testing.T) {
	s := newSite(t)
	s.breaks("a")
	s.after(9*time.Second, "a [b]")
	s.after(time.Second, "a [b] electing")
	s.votes("b", 9, 12_000)
	s.Reports["a"].Broken, s.Reports["a"].Term = "", s.Dataset.Term
	s.after(0, "a [b]")
}

func TestBrokenStandbyHoldsUpNoElection(t *testing.T) {
	s := newSite(t)
	s.Dataset.Copies, s.Dataset.Standbys, s.machines["a"] = 3, []string{"b", "c"}, Machine{Fenced: true}
	s.syncs("c")
	s.breaks("b")
	s.after(0, "a [b c] electing")
	s.votes("c", 9, 3000)
	s.after(0, "c [a b]")
}

func TestOnlyVolumesWithoutDataBeginElsewhere(t *testing.T) {
	s := newSite(t)
	s.Dataset.Standbys, s.Reports = nil, map[string]*registry.DatasetReplica{"a": {}}
	s.breaks("a")
	s.after(time.Hour, "a []")
	s.Dataset.Started, s.HasPlainData = false, true
	s.after(time.Hour, "a []")
	s.HasPlainData = false
	s.after(0, "a [] electing")
	s.breaks("a")
	s.after(0, "b []")
	if s.Dataset.Started {
		t.Error("the new holder may not make the volumes")
	}
	s.Dataset.Removed, s.Reports["b"] = true, &registry.DatasetReplica{Term: s.Dataset.Term}
	if left := Decide(s.State).Dataset; left != nil {
		t.Errorf("a machine that never had a copy holds up the removal: %v", left)
	}
}

func TestAStandbyWithoutTheReservedRoomIsReplaced(t *testing.T) {
	s := newSite(t)
	s.Reports["a"].LacksFree = true
	s.Reports["b"].LacksFree = true
	s.after(2*ReplaceAfter, "a [b]") // the value is too large, and a new copy would not help
	s.Reports["a"].LacksFree = false
	s.after(ReplaceAfter, "a [b c]")
	s.says(s.Dataset.Unready["b"], "lacks the free space of DataFree=")
	if why := refuses("b", s.Reports, s); why != "" {
		t.Errorf("a drain or an operator can't move the volume to b, which %s", why)
	}
	s.syncs("c")
	s.after(0, "a [c]")
}

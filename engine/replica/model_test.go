package replica

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// node is a model of a machine and its keeper. Orders, reports and snapshots each travel in a
// step of their own, so any of them can be late.
type node struct {
	up, drained bool
	fenced      bool // down for long enough
	order       *registry.Dataset
	state       *registry.DatasetCopy
	live        []int // the writes in its writable copy, if state.Live is set
	newest      registry.SnapshotID
	has         []int // the writes in that snapshot
	running     bool  // its unit does
	inSync      []string
	handedOver  string
}

// world is four machines, one dataset, and a unit that writes numbers.
type world struct {
	rand    *rand.Rand
	decide  func(State) Decision
	nodes   map[string]*node
	dataset *registry.Dataset
	reports map[string]*registry.DatasetCopy
	backup  *registry.Dataset
	epoch   uint64
	writes  int
	kept    []int
	givenUp map[int]bool // the writes that the last promotion left out
	story   []string
	broken  string // the first rule that was
}

var ids = []string{"a", "b", "c", "d"}

func (w *world) Machine(id string) Machine {
	n := w.nodes[id]
	if n == nil {
		return Machine{Removed: true}
	}
	m := Machine{Name: id, Ready: n.up, Leaving: n.drained, Drained: n.drained, Fenced: n.fenced}
	if n.fenced {
		m.Silent = ReplaceAfter
	}
	return m
}

func (w *world) Refuses(id string) string {
	if n := w.nodes[id]; !n.up || n.drained {
		return "is not available"
	}
	return ""
}

func (w *world) Standby(members []string) string {
	for _, id := range ids {
		if w.Refuses(id) == "" && !slices.Contains(members, id) {
			return id
		}
	}
	return ""
}

func (w *world) breaks(format string, args ...any) {
	if w.broken == "" {
		w.broken = fmt.Sprintf(format, args...) + fmt.Sprintf("\nafter %q", w.story)
	}
}

// data are the writes that a machine could start from.
func (n *node) data() []int {
	if n.state.Live != nil {
		return n.live
	}
	return n.has
}

func (n *node) snapshot() {
	if !slices.Equal(n.live, n.has) || n.newest.Term().Compare(n.state.Live) != 0 {
		n.newest = registry.SnapshotID{Epoch: n.state.Live.Epoch, Count: n.state.Live.Count, Sequence: n.newest.Sequence + 1}
		n.has = slices.Clone(n.live)
	}
}

// lead lets the leader decide, and checks what a change of the holder may lose.
func (w *world) lead() {
	before := w.dataset
	next := w.decide(State{Dataset: before, Reports: w.reports, Epoch: w.epoch, Wanted: true, Cluster: w}).Dataset
	if next == nil {
		if w.writes > 0 {
			w.breaks("the record of a dataset with data was deleted")
		}
		next = &registry.Dataset{Volumes: before.Volumes, Copies: before.Copies, Holder: before.Holder, Term: &registry.Term{Epoch: w.epoch, Count: before.Term.Count + 1}}
	}
	w.dataset = next
	if next.InElection() || next.Term.Compare(before.Term) == 0 {
		return
	}
	w.story = append(w.story, fmt.Sprintf("%s holds term %v", next.Holder, next.Term))
	heir := w.nodes[next.Holder].data()
	for _, id := range before.Members() {
		n := w.nodes[id]
		rival := n.up && before.InElection() && !before.AcceptLoss || id == before.Holder && !before.InElection()
		lacks := func(write int) bool { return !w.givenUp[write] && !slices.Contains(heir, write) }
		if rival && slices.ContainsFunc(n.data(), lacks) {
			w.breaks("%s was promoted with %v, though %s has %v", next.Holder, heir, id, n.data())
		}
	}
	for write := 1; write <= w.writes; write++ {
		w.givenUp[write] = !slices.Contains(heir, write)
	}
}

// obey is what the hook and the keeper do with the present order.
func (w *world) obey(id string, n *node) {
	o := w.dataset
	if !slices.Contains(o.Machines(), id) || o.Term.Compare(n.state.Term) < 0 {
		n.order = nil
		return
	}
	if o.Term.Compare(n.state.Term) > 0 {
		n.inSync, n.handedOver = nil, ""
	}
	n.order, n.state.Term = o, o.Term
	if o.InElection() {
		return
	}
	n.state.Holder, n.state.HolderTerm = o.Holder, o.Term
	if o.Holder == id {
		if n.state.Live != nil || o.Origin == n.newest.String() && (o.Origin != "" || !o.Started) {
			n.live, n.state.Live = slices.Clone(n.data()), o.Term
		}
		return
	}
	if n.running {
		return
	}
	if n.state.Live != nil {
		n.snapshot()
		n.state.Live, w.kept = nil, append(w.kept, n.has...)
	}
	if slices.Contains(o.Dropped, id) {
		n.has, n.newest = nil, registry.SnapshotID{}
	}
}

func (w *world) report(id string, n *node) {
	r := proto.CloneOf(n.state)
	r.Complete, r.Volumes = n.newest != registry.SnapshotID{}, []string{"data"}
	if n.order.InElection() {
		r.Newest = n.newest.String()
	} else if n.order.GetHolder() == id {
		r.InSync, r.HandedOver = slices.Clone(n.inSync), n.handedOver
		if slices.Contains(n.inSync, n.order.Successor) {
			r.CaughtUp = n.order.Successor
		}
	}
	w.reports[id] = r
}

func (w *world) send(id string, n *node, to string) {
	o, s := n.order, w.nodes[to]
	if o.GetHolder() != id || o.InElection() || n.state.Live.Compare(o.Term) != 0 || !slices.Contains(o.Standbys, to) {
		return
	}
	if !s.up || s.order.GetHolder() != id || s.order.InElection() || s.order.Term.Compare(o.Term) != 0 || s.state.Live != nil || !slices.Contains(s.order.Standbys, to) {
		n.inSync = without(n.inSync, to)
		return
	}
	n.snapshot()
	s.newest, s.has, n.inSync = n.newest, slices.Clone(n.has), append(without(n.inSync, to), to)
	if o.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && o.Successor == to && !n.running {
		n.handedOver = n.newest.String()
	}
}

// run starts, stops or lets write the unit. The engine starts it wherever the record and the
// machine's order agree: this model has no placement that would keep a second copy from running.
func (w *world) run(id string, n *node) {
	serves := func(o *registry.Dataset) bool {
		return o.GetHolder() == id && o.Phase == registry.DatasetPhase_DATASET_SERVING
	}
	switch {
	case !n.running:
		n.running = n.up && serves(w.dataset) && serves(n.order) && n.state.Live.Compare(w.dataset.Term) == 0 && w.dataset.Term.Epoch == w.epoch
	case n.up && !serves(w.dataset) && !w.dataset.InElection() && w.rand.IntN(3) == 0:
		n.running = false
	default:
		w.writes++
		n.live = append(n.live, w.writes)
	}
	for _, other := range ids {
		if other != id && n.running && w.nodes[other].running {
			w.breaks("%s and %s both write", id, other)
		}
	}
}

func (w *world) trouble(id string, n *node) {
	what := ""
	switch w.rand.IntN(8) {
	case 0, 1:
		what, n.up = "is cut off", false
	case 2:
		what, n.drained = "changes its drain", !n.drained
	case 3:
		what, w.dataset = "is to hold it", proto.CloneOf(w.dataset)
		w.dataset.MoveTo = id
	case 4:
		what, w.dataset = "accepts a loss", proto.CloneOf(w.dataset)
		w.dataset.AcceptLoss = w.dataset.InElection()
	case 5:
		what, w.backup = "makes a backup", w.dataset
	case 6:
		// A holder that the backup and all its machines know nothing of is beyond any rule.
		if w.backup != nil && slices.Contains(w.backup.Members(), w.dataset.Holder) {
			what, w.dataset, w.reports = "restores the backup", w.backup, map[string]*registry.DatasetCopy{}
			w.epoch++
		}
	}
	w.story = append(w.story, id+" "+what)
}

func (w *world) step(troubled bool) {
	id := ids[w.rand.IntN(len(ids))]
	n := w.nodes[id]
	switch roll := w.rand.IntN(100); {
	case roll < 3 && troubled:
		w.trouble(id, n)
	case roll < 6 && !n.up:
		n.up, n.fenced = true, false
	case roll < 12 && !n.up:
		n.fenced, n.running = true, false
	case roll < 30:
		w.lead()
	case roll < 45:
		w.run(id, n)
	case !n.up:
	case roll < 60:
		w.obey(id, n)
	case roll < 75:
		w.report(id, n)
	default:
		w.send(id, n, ids[w.rand.IntN(len(ids))])
	}
}

// play runs one story, and then lets all machines return.
func play(seed uint64, decide func(State) Decision) *world {
	w := &world{rand: rand.New(rand.NewPCG(seed, 0)), decide: decide, nodes: map[string]*node{}, reports: map[string]*registry.DatasetCopy{}, givenUp: map[int]bool{}, epoch: 1}
	w.dataset = &registry.Dataset{Volumes: []string{"data"}, Copies: 2 + uint32(seed%2), MaxLossMs: time.Minute.Milliseconds(), Holder: "a", Term: &registry.Term{Epoch: 1, Count: 1}}
	for _, id := range ids {
		w.nodes[id] = &node{up: true, state: &registry.DatasetCopy{}}
	}
	for range 1500 {
		w.step(true)
	}
	for _, n := range w.nodes {
		n.up, n.fenced, n.drained = true, false, false
	}
	settled := func() bool {
		d := w.dataset
		return w.nodes[d.Holder].running && len(d.Members()) == int(d.Copies) && len(w.reports[d.Holder].GetInSync()) >= len(d.Standbys) && d.Successor == ""
	}
	for i := 0; i < 20_000 && !settled(); i++ {
		if w.step(false); i%1000 == 999 && strings.Contains(w.dataset.Waits, "volume promote") {
			w.dataset.AcceptLoss = true
		}
	}
	if !settled() {
		w.breaks("it does not come to rest: %v", w.dataset)
	}
	found := slices.Clone(w.kept)
	for n := range maps.Values(w.nodes) {
		found = append(found, n.data()...)
	}
	if slices.Sort(found); len(slices.Compact(found)) != w.writes {
		w.breaks("of %d writes, some are on no machine", w.writes)
	}
	return w
}

const seeds = 1000

// TestOneWriterAndTheNewestCopy: under partitions, drains, moves and restores, there are never two
// writers, no copy is promoted over a newer one that answers, and no write is discarded.
//
//test:norace it computes in one goroutine
func TestOneWriterAndTheNewestCopy(t *testing.T) {
	holders := 0
	for seed := range uint64(seeds) {
		w := play(seed, Decide)
		if w.broken != "" {
			t.Fatalf("seed %d: %s", seed, w.broken)
		}
		holders += int(w.dataset.Term.Count)
	}
	if holders < 3*seeds {
		t.Errorf("only %d terms in %d stories: the faults do not bite", holders, seeds)
	}
}

// lying is a cluster in which every lost machine counts as fenced.
type lying struct{ Cluster }

func (l lying) Machine(id string) Machine {
	m := l.Cluster.Machine(id)
	m.Fenced = !m.Ready
	return m
}

// TestModelNoticesBrokenRules takes one input at a time away from the decision.
//
//test:norace it computes in one goroutine
func TestModelNoticesBrokenRules(t *testing.T) {
	reports := func(change func(*State, *registry.DatasetCopy)) func(*State) {
		return func(s *State) {
			s.Reports = maps.Clone(s.Reports)
			for id, r := range s.Reports {
				s.Reports[id] = proto.CloneOf(r)
				change(s, s.Reports[id])
			}
		}
	}
	for name, mutate := range map[string]func(*State){
		"the fence is not awaited":     func(s *State) { s.Cluster = lying{s.Cluster} },
		"a restore is not noticed":     func(s *State) { s.Epoch = 1 },
		"reports of old terms count":   reports(func(s *State, r *registry.DatasetCopy) { r.Term = s.Dataset.Term }),
		"a writable copy is forgotten": reports(func(_ *State, r *registry.DatasetCopy) { r.Live = nil }),
		"the last snapshot is not awaited": reports(func(_ *State, r *registry.DatasetCopy) {
			if r.CaughtUp != "" && r.HandedOver == "" {
				r.HandedOver = "1.1.1.00000000"
			}
		}),
	} {
		noticed := false
		for seed := uint64(0); seed < seeds && !noticed; seed++ {
			noticed = play(seed, func(s State) Decision { mutate(&s); return Decide(s) }).broken != ""
		}
		if !noticed {
			t.Errorf("%s, and the model does not notice", name)
		}
	}
}

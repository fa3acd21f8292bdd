package address

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/unit"
)

// leaveAfter is how long another machine must be better before the address leaves. Machines report a
// fault that they share some seconds apart.
const leaveAfter = 15 * time.Second

// handicap is what keeps visitors from their sites on a machine whose proxy works.
type handicap struct {
	closedPorts bool
	unreachable []string // the routes whose instances its proxy can't connect to
}

func handicapOf(m *registry.Machine) (h handicap) {
	h.closedPorts = records.HasClosedPorts(m)
	failures, _ := ingress.FailuresOf(m) // a report that can't be read moves nothing
	for _, f := range failures.Routes {
		// The other causes would follow the address.
		if f.Cause == ingress.CauseUnreachable || f.Cause == ingress.CausePortTaken {
			h.unreachable = append(h.unreachable, f.Route)
		}
	}
	return h
}

// whyWorseThan is empty unless the other machine serves more visitors, and fails none that this one serves.
func (h handicap) whyWorseThan(other handicap) string {
	if h.closedPorts && !other.closedPorts {
		return "has a closed port 80 or 443"
	}
	failsOnlyThere := func(route string) bool { return !slices.Contains(h.unreachable, route) }
	if h.closedPorts != other.closedPorts || slices.ContainsFunc(other.unreachable, failsOnlyThere) {
		return ""
	}
	if len(h.unreachable) > len(other.unreachable) {
		return "has a proxy that can't reach the instances of a route"
	}
	return ""
}

// Ranking keeps the address of the ingress off a machine while another one serves visitors better.
// A fault alone is not enough: a firewall that admits only a CDN looks closed on every machine.
type Ranking struct {
	*state.State

	handicaps map[registry.MachineID]handicap  // only of the machines that have one
	leaveAt   map[registry.MachineID]time.Time // for a machine that has the address, and is worse
	now       time.Time                        // of this pass; zero: this engine doesn't lead
}

// NewRanking returns the controller for a state that has no records yet.
func NewRanking(s *state.State) *Ranking {
	return &Ranking{State: s, handicaps: map[registry.MachineID]handicap{}, leaveAt: map[registry.MachineID]time.Time{}}
}

// Attach implements [controller.Controller].
func (r *Ranking) Attach(h *controller.Hooks) {
	h.DescribeMachine.Add(r.describe)
	h.BeginPass.Add(r.begin)
	h.AfterSync.Add(r.rank) // a new address is known only then
	h.Pause.Add(r.pause)
	h.Deadline.Add(r.deadline)
}

func (r *Ranking) describe(m *state.Machine, to *placement.Machine) {
	if h := handicapOf(m.Record); h.closedPorts || len(h.unreachable) > 0 {
		r.handicaps[m.ID] = h
		to.ServesWorse = m.Known.ServesWorse
		return
	}
	r.forget(m.ID)
}

func (r *Ranking) forget(id registry.MachineID) {
	delete(r.handicaps, id)
	delete(r.leaveAt, id)
}

func (r *Ranking) begin(now time.Time) {
	r.now = now
	r.rank()
}

func (r *Ranking) pause() {
	r.now = time.Time{}
	clear(r.leaveAt)
}

func (r *Ranking) deadline() (next time.Time) {
	for _, at := range r.leaveAt {
		next = state.Earlier(next, at)
	}
	return next
}

// rank tells placement which machines are worse than another.
func (r *Ranking) rank() {
	if len(r.handicaps) == 0 || r.now.IsZero() {
		return
	}
	candidates := r.Cluster.CandidatesForIngressAddress()
	for _, id := range state.SortedKeys(r.handicaps) {
		m := r.Machines.ByID[id]
		if m == nil || !m.Registered() {
			r.forget(id)
			continue
		}
		why := r.whyWorse(id, candidates)
		if why != "" && m.Known.ServesWorse == "" && r.isTooEarlyToLeave(id) {
			continue
		}
		delete(r.leaveAt, id)
		if why != m.Known.ServesWorse {
			m.Known.ServesWorse = why
			r.Cluster.SetMachine(m.Known)
			r.Queue.Mark(unit.IngressAddress)
		}
	}
}

func (r *Ranking) whyWorse(id registry.MachineID, candidates []registry.MachineID) string {
	for _, other := range candidates {
		if why := r.handicaps[id].whyWorseThan(r.handicaps[other]); why != "" {
			return why
		}
	}
	return ""
}

func (r *Ranking) isTooEarlyToLeave(id registry.MachineID) bool {
	if _, hasAddress := r.Cluster.Places(unit.IngressAddress)[id]; !hasAddress {
		return false
	}
	if r.leaveAt[id].IsZero() {
		r.leaveAt[id] = r.now.Add(leaveAfter)
	}
	return r.now.Before(r.leaveAt[id])
}

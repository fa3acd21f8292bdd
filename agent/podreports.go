package agent

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/systemd/pods"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// podPollEvery is for pods in which no unit's container runs. A script or a person may start one
// there, and nothing reports that.
const podPollEvery = 2 * time.Second

// podState is what the agent remembers of a unit for package pods.
type podState struct {
	file     unit.Hash  // that part was read from
	part     *pods.Part // nil: the unit has nothing to do with pods
	reported *pods.Part // part, at the unit's last report
	unready  string     // of a pod, as last reported
	isPolled bool       // see podPollEvery
}

func (m *managed) podPart(u unit.Name) *pods.Part {
	if m.pod.file != m.hash {
		m.pod.file = m.hash
		m.pod.part = pods.Read(u, m.state.File)
	}
	return m.pod.part
}

// podView is the part of the agent's state that decides the readiness of pods. Only the loop uses it.
type podView struct {
	units   map[unit.Name]*managed
	health  map[unit.Name]Health
	checkOf func(container string) Health
	ledger  *ledger
	runsIn  func(pod unit.Name) bool
}

func podsOf(a *Agent) podView { return podView{a.units, a.health, a.CheckOf, a.ledger, a.RunsInPod} }

// report adds a pod's readiness to its report, and says whether that has changed.
func (p podView) report(u unit.Name, m *managed, o *registry.Observed) (changed bool) {
	m.pod.isPolled = false
	if part := m.podPart(u); part != nil && part.IsPod && running(o.Active) {
		containers := p.containersOf(part)
		o.PodUnready = pods.Unready(containers)
		m.pod.isPolled = o.PodUnready == "" && !pods.AnyRuns(containers)
	}
	if m.pod.isPolled && (p.runsIn == nil || !p.runsIn(u)) {
		o.PodUnready = pods.Empty
	}
	changed = m.pod.unready != o.PodUnready
	m.pod.unready = o.PodUnready
	return changed
}

// pollPods reports the polled pods again.
func pollPods(a *Agent) {
	a.podsDue = nil
	for u, m := range a.units {
		if m.pod.isPolled {
			a.publish(u, m)
		}
	}
}

func (p podView) containersOf(pod *pods.Part) (all []pods.Container) {
	for u, m := range p.units {
		part := m.podPart(u)
		if part == nil || !part.IsIn(pod) {
			continue
		}
		c := pods.Container{Part: part, Active: m.state.Active, Health: p.health[u].Status}
		if p.checkOf != nil && part.Name != "" { // the watch may still have the last run's health
			c.Health = cmp.Or(p.checkOf(part.Name).Status, c.Health)
		}
		if m.want != nil && m.want.Target == registry.Target_LAUNCHED {
			e, _ := p.ledger.get(u)
			c.IsLaunched = true
			c.IsPending = e.Done != m.want.Generation || e.Again != "" || e.Reason != ""
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b pods.Container) int { return cmp.Compare(a.Unit, b.Unit) })
	return all
}

// affectedBy returns the pod that a container is in, and the one that it has just left.
func (p podView) affectedBy(u unit.Name, m *managed) (names []unit.Name) {
	before := m.pod.reported
	m.pod.reported = m.podPart(u)
	for _, part := range slices.Compact([]*pods.Part{before, m.pod.reported}) {
		if part == nil || part.IsPod {
			continue
		}
		for name, other := range p.units {
			if pod := other.podPart(name); pod != nil && part.IsIn(pod) {
				names = append(names, name)
			}
		}
	}
	return names
}

// servesInPod says whether u is a running container that may answer the calls to a pod.
func (p podView) servesInPod(u, pod unit.Name) bool {
	m := p.units[u]
	if m == nil || !running(m.state.Active) {
		return false
	}
	part := m.podPart(u)
	if part == nil || part.IsJob {
		return false
	}
	whole := p.units[pod].podPart(pod)
	return whole != nil && part.IsIn(whole)
}

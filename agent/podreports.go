package agent

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/agent/pods"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// podState is what the agent remembers of a unit for package pods.
type podState struct {
	file     unit.Hash  // that part was read from
	part     *pods.Part // nil: the unit has nothing to do with pods
	reported *pods.Part // part, at the unit's last report
	unready  string     // of a pod, as last reported
}

func (m *managed) podPart(u unit.Name) *pods.Part {
	if m.pod.file != m.hash {
		m.pod.file = m.hash
		m.pod.part = pods.Read(u, m.state.File)
	}
	return m.pod.part
}

// reportPod adds a pod's readiness to its report, and says whether that has changed.
func (a *Agent) reportPod(u unit.Name, m *managed, o *registry.Observed) (changed bool) {
	if part := m.podPart(u); part != nil && part.IsPod && running(o.Active) {
		o.PodUnready = pods.Unready(a.containersOf(part))
	}
	changed = m.pod.unready != o.PodUnready
	m.pod.unready = o.PodUnready
	return changed
}

func (a *Agent) containersOf(pod *pods.Part) (all []pods.Container) {
	for u, m := range a.units {
		part := m.podPart(u)
		if part == nil || !part.IsIn(pod) {
			continue
		}
		c := pods.Container{Part: part, Active: m.state.Active, Health: a.health[u].Status}
		if a.CheckOf != nil && part.Name != "" { // the watch may still have the last run's health
			c.Health = cmp.Or(a.CheckOf(part.Name).Status, c.Health)
		}
		if m.want != nil && m.want.Target == registry.Target_LAUNCHED {
			e, _ := a.ledger.get(u)
			c.IsLaunched = true
			c.IsPending = e.Done != m.want.Generation || e.Again != "" || e.Reason != ""
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b pods.Container) int { return cmp.Compare(a.Unit, b.Unit) })
	return all
}

// publishPodOf reports the pod that a container is in, and the one that it has just left.
func (a *Agent) publishPodOf(u unit.Name, m *managed) {
	before := m.pod.reported
	m.pod.reported = m.podPart(u)
	for _, part := range slices.Compact([]*pods.Part{before, m.pod.reported}) {
		if part == nil || part.IsPod {
			continue
		}
		for name, other := range a.units {
			if pod := other.podPart(name); pod != nil && part.IsIn(pod) {
				a.publish(name, other)
			}
		}
	}
}

// servesInPod says whether u is a running container that may answer the calls to a pod.
func (a *Agent) servesInPod(u, pod unit.Name) bool {
	m := a.units[u]
	if m == nil || !running(m.state.Active) {
		return false
	}
	part := m.podPart(u)
	if part == nil || part.IsJob {
		return false
	}
	whole := a.units[pod].podPart(pod)
	return whole != nil && part.IsIn(whole)
}

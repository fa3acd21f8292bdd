package routed

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit"
	routes "github.com/clusterd/clusterd/unit/ingress/route"
)

// bindMax is how long a program may take to end after it has found its port in use.
const bindMax = 10 * time.Second

// judgeRivals withholds a backend on the machine's network whose listener may be another unit's, since
// the route would then lead to that unit's application. A program that can't bind its port soon ends,
// while units that share a listener on purpose go on, and are served. A guarded listener is never
// shared, because a program may also outlive its failure. The lock is held.
func (h *Hook) judgeRivals(r *run, f found) found {
	if !f.onMachine {
		return f
	}
	for name, rival := range h.runs {
		if name.Prefix() == r.name.Prefix() { // instances may share a port by SO_REUSEPORT
			continue
		}
		port, isContested := rival.usesAnyOf(portsOf(f.backend))
		isGuarded := isContested && rival.hasGuard() && rival.started.Before(r.started)
		isUnproven := isContested && time.Since(r.started) < bindMax
		if isGuarded || isUnproven {
			const format = "port %d of the machine is that of %s; give each unit a port of its own, or keep them apart with Conflicts="
			return r.problem(Container{Name: f.container}, bindMax, format, port, name)
		}
	}
	return f
}

// usesAnyOf returns one of some ports of the machine to which the run's routes lead, or are going to.
func (r *run) usesAnyOf(ports []uint16) (uint16, bool) {
	var own []uint16
	b := r.route.Backend
	isOfMachine := !b.GetByUnit() || r.onMachine
	if b.GetPort() != 0 && b.Network == "" && isOfMachine {
		own = portsOf(b)
	}
	own = append(own, r.machinePorts...)
	i := slices.IndexFunc(ports, func(port uint16) bool { return slices.Contains(own, port) })
	if i < 0 {
		return 0, false
	}
	return ports[i], true
}

// declaredMachinePorts returns the ports of the machine that the file alone gives its routes.
func (f *file) declaredMachinePorts() (ports []uint16) {
	for _, option := range f.options.Routing().Ports() {
		b, err := f.text.BackendAt(f.name, f.options, option, unit.BackendFacts{})
		if err == nil && b.Network == "" && b.MachinePort != 0 {
			ports = append(ports, b.MachinePort)
		}
	}
	return ports
}

func (f *file) hasGuard() bool {
	return slices.ContainsFunc(f.options.Routing().Rules, func(r routes.Rule) bool { return !r.Guards.IsZero() })
}

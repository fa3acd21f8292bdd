package overview

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// The states of a machine that is being emptied. Only the first allows switching it off.
var (
	drained      = State{"drained", Idle}
	draining     = State{"draining", Busy}
	drainBlocked = State{"drain blocked", Warn}
)

// NoteUnit corrects the machine's state for one of its units: it is not drained while that has yet to leave.
// The result says why the unit can't leave; empty: nothing keeps it.
func (m *Machine) NoteUnit(u *api.Unit) (blocker string) {
	if !m.Drain || deploy.DrainIgnores(*u, m.ID) || deploy.StaysInDrain(*u) {
		return ""
	}
	blocker = deploy.EvaluateLeaving(*u, func(id registry.MachineID) bool { return id == m.ID }).Blocked
	switch {
	case m.Is != drained && m.Is != draining: // it has a worse state already
	case blocker != "":
		m.Is = drainBlocked
	default:
		m.Is = draining
	}
	return blocker
}

package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
)

// cloneKnows is when a clone has found out that it is one, when all is well.
const cloneKnows = 5 * machineLease

// beCloned boots a copy of the machine's disk beside it, until an operator turns that off. If
// the original loses its lease before the clone knows what it is, the clone may take its place.
func (m *machine) beCloned() {
	if !m.on || !m.there() || m.clone != nil {
		return
	}
	n := len(m.years.clones) + 1
	c := &machine{world: m.world, id: m.id, name: fmt.Sprint(m.name, "-clone", n), pace: m.pace, moves: 100 + n, disks: m.disks, original: m}
	m.clone, m.years.clones = c, append(m.years.clones, c)
	c.boot()
	m.meanwhile(m.dice("clone").upTo(3*cloneKnows), func() {
		if m.years.quiet && time.Since(c.booted) > cloneKnows && !c.run.duplicate.Load() {
			m.broken("%s was not told that it is a clone", c.name)
		}
		if c.empty, m.clone = true, nil; c.on {
			c.powerOff()
		}
		if c.hadChance {
			m.meanwhile(machineLease, func() { m.beginAgain(errors.New("clusterd is restarted: the clone is off for good")) })
		}
	})
}

// isDisplaced reports whether a clone holds the machine's identity. The registry then has
// the clone's reports, and knows nothing of the original's units.
func (m *machine) isDisplaced() bool { return strings.HasPrefix(m.primary, m.name+"-clone") }

// mayBeRefused says that the cluster has a reason to keep this machine out with that error.
func (m *machine) mayBeRefused(c *clusterd, err error) bool {
	if m.original != nil {
		return errors.Is(err, agent.ErrDuplicate) || errors.Is(err, registry.ErrRemoved)
	}
	return errors.Is(err, agent.ErrDuplicate) && m.Excuses(exception.OriginalRefused, c.metClone.Load())
}

// checkIdentity checks that one boot holds the machine's identity while its lease lives.
func (m *machine) checkIdentity(e registry.Event) {
	if e.Deleted {
		m.primary = ""
		if m.clone != nil { // what follows is the operator's fault
			m.clone.hadChance, m.years.quiet = true, false
		}
		return
	}
	alive, err := registry.Decode[registry.Alive](e.Record)
	if err != nil || m.primary != "" && m.primary != alive.Incarnation {
		m.broken("%s takes the identity of %s, whose lease lives", alive.GetIncarnation(), m.primary)
	}
	m.primary = alive.GetIncarnation()
	m.rivalled.set(m.isDisplaced())
	for _, c := range []*clusterd{m.run, m.leaving} {
		if c != nil && m.isDisplaced() {
			c.metClone.Store(true)
		}
	}
}

// actsFor is told of each write and each start: the original is to notice nothing of a clone.
func (m *machine) actsFor(what string) {
	if m.original != nil && !m.Excuses(exception.CloneActs, m.hadChance) {
		m.broken("%s acts beside %s: %s", m.name, m.original.name, what)
	}
}

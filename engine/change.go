package engine

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// change is what is written together or not at all.
type change struct {
	unit    unit.Name          // empty for files
	set     string             // whose release has news; empty: none
	machine registry.MachineID // the one it is for; empty for none
	guards  []registry.Guard
	ops     []registry.Op
	leaves  registry.MachineID // where it was; empty unless it moves
	note    string             // for the log
	reason  string
}

func (c *change) guard(key string, modified registry.Revision) {
	c.guards = append(c.guards, registry.Guard{Key: key, Modified: modified})
}

func (c *change) put(key string, m registry.Message, modified registry.Revision) {
	c.guard(key, modified)
	c.ops = append(c.ops, registry.Op{Key: key, Value: registry.Encode(m)})
}

// place writes an assignment where there is none. Only leaders write them, and this
// one has seen all that was written before it, or fenced it off, so the leader's
// guard is enough. With half as many guards, batches can be twice as large.
func (c *change) place(id registry.MachineID, name unit.Name, a *registry.Assignment) {
	c.ops = append(c.ops, registry.Op{Key: registry.AssignmentKey(id, name), Value: registry.Encode(a)})
}

func (c *change) delete(key string, modified registry.Revision) {
	c.guard(key, modified)
	c.ops = append(c.ops, registry.Op{Delete: registry.Single(key)})
}

func (c change) String() string {
	return fmt.Sprintf("%s %s %s", c.note, c.unit, c.machine.Short())
}

func (c *change) touches(key string) bool {
	return slices.ContainsFunc(c.ops, func(op registry.Op) bool { return op.Key == key || op.Delete.From == key })
}

// guarded adds the condition that the unit's record is still the one decided on.
func (c change) guarded(u *unitEntry) change {
	if len(c.ops) > 0 {
		c.guard(registry.UnitKey(u.name), u.modified)
	}
	return c
}

// setPending writes a unit's pending record, or takes it away, if that changes it.
func (c *change) setPending(u *unitEntry, want *registry.Pending) {
	key := registry.PendingKey(u.name)
	switch {
	case want == nil && u.pended != 0:
		c.delete(key, u.pended)
	case want != nil && (u.pending == nil || !proto.Equal(u.pending, want)):
		if len(c.ops) == 0 {
			c.note, c.reason = notePending, want.Text
		}
		c.put(key, want, u.pended)
	}
}

// units are those whose records are written.
func (c *change) units() []unit.Name {
	var names []unit.Name
	for _, op := range c.ops {
		if name, ok := strings.CutPrefix(op.Key, registry.UnitsPrefix); ok {
			names = append(names, unit.Name(name))
		}
	}
	return names
}

// The notes of the changes that are events.
const (
	notePlaced       = "unit placed"
	notePlacedAgain  = "unit placed again"
	noteMoved        = "unit moved"
	noteTakenOff     = "unit taken off"
	noteUnclaimedOff = "unclaimed unit taken off"
	notePending      = "unit pending"
	noteUndecidable  = "unit can't be decided"
	noteUpdated      = "assignment updated"
	noteStandIn      = "stand-in assigned"
	noteSettled      = "new version settled"
	noteTakenBack    = "new version taken back"
	noteSecretBack   = "secret taken back"
	noteSecretDone   = "secret taken back from all units"
	noteDestroyed    = "unit destroyed"
	noteInterrupted  = "timer's run interrupted"
	noteDatasetMoved = "replicated volume changed its holder"
	noteRelease      = "release advanced"
)

// eventOf is the kind of event that a change is, by its note. Other changes only clean up after an event.
var eventOf = map[string]string{
	notePlaced: registry.EventPlaced, notePlacedAgain: registry.EventPlaced, noteMoved: registry.EventMoved,
	noteTakenOff: registry.EventTakenOff, noteUnclaimedOff: registry.EventTakenOff,
	notePending: registry.EventPending, noteUndecidable: registry.EventPending,
	noteUpdated: registry.EventUpdated, noteSettled: registry.EventSettled, noteTakenBack: registry.EventTakenBack,
	noteStandIn: registry.EventUpdated, noteInterrupted: registry.EventInterrupted, noteDestroyed: registry.EventDestroyed,
	noteDatasetMoved: registry.EventVolume,
}

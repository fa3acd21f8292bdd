package state

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Change is what is written together or not at all.
type Change struct {
	Unit          unit.Name          // empty for files
	Set           string             // the set that it is about, instead of a unit; empty: none
	Machine       registry.MachineID // the one it is for; empty for none
	Preconditions []registry.Precondition
	Ops           []registry.Op
	Leaves        registry.MachineID // where it was; empty unless it moves
	Note          string             // for the log
	Reason        string
	Event         string // its kind in clusterctl events; empty: it only cleans up after an event
}

// Require adds the condition that a record was last modified then; 0: that it doesn't exist.
func (c *Change) Require(key string, modified registry.Revision) {
	c.Preconditions = append(c.Preconditions, registry.Precondition{Key: key, Modified: modified})
}

// Put writes a record, with a precondition.
func (c *Change) Put(key string, m registry.Message, modified registry.Revision) {
	c.Require(key, modified)
	c.Ops = append(c.Ops, registry.Op{Key: key, Value: registry.Encode(m)})
}

// Place writes an assignment where there is none. Only leaders write them, and this
// one has seen all that was written before it, or fenced it off, so the leader's
// guard is enough. With half as many guards, batches can be twice as large.
func (c *Change) Place(id registry.MachineID, name unit.Name, a *registry.Assignment) {
	c.Ops = append(c.Ops, registry.Op{Key: registry.AssignmentKey(id, name), Value: registry.Encode(a)})
}

// Delete deletes a record, with a precondition.
func (c *Change) Delete(key string, modified registry.Revision) {
	c.Require(key, modified)
	c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(key)})
}

func (c Change) String() string {
	return fmt.Sprintf("%s %s %s", c.Note, c.Unit, c.Machine.Short())
}

// Touches says whether the change writes or deletes a key.
func (c *Change) Touches(key string) bool {
	return slices.ContainsFunc(c.Ops, func(op registry.Op) bool { return op.Key == key || op.Delete.From == key })
}

// Requires adds the condition that the unit's record is still the one decided on.
func (c Change) Requires(u *Unit) Change {
	if len(c.Ops) > 0 {
		c.Require(registry.UnitKey(u.Name), u.Modified)
	}
	return c
}

// SetPending writes a unit's pending record, or takes it away, if that changes it.
func (c *Change) SetPending(u *Unit, want *registry.Pending) {
	key := registry.PendingKey(u.Name)
	switch {
	case want == nil && u.Pended != 0:
		c.Delete(key, u.Pended)
	case want != nil && (u.Pending == nil || !proto.Equal(u.Pending, want)):
		if len(c.Ops) == 0 {
			c.Note, c.Reason = "unit pending", want.Text
			c.Event = registry.EventPending
		}
		c.Put(key, want, u.Pended)
	}
}

// Units are those whose records are written.
func (c *Change) Units() []unit.Name {
	var names []unit.Name
	for _, op := range c.Ops {
		if name, ok := strings.CutPrefix(op.Key, registry.UnitsPrefix); ok {
			names = append(names, unit.Name(name))
		}
	}
	return names
}

// RecordsMax is how many records are written together.
const RecordsMax = registry.OpsMin - 20

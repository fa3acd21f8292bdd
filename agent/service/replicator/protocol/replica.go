package protocol

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// Replica describes the data that one machine has of a dataset.
type Replica struct {
	Machine  string
	Term     *registry.Term      // the latest term on the machine's disk
	HeldIn   *registry.Term      // the last term in which the machine was the primary
	Writable bool                // the machine has a writable copy, possibly as a former primary
	Newest   registry.SnapshotID // the newest complete snapshot; zero: there is none
}

func (c Replica) hasSnapshot() bool { return c.Newest != registry.SnapshotID{} }
func (c Replica) hasData() bool     { return c.Writable || c.hasSnapshot() }

// Role is the task that an order gives a machine.
type Role string

const (
	Refuse    Role = "refuse"         // the order is of a term that the machine has closed
	Drop      Role = "drop"           // the machine deletes its copy
	CloseTerm Role = "close the term" // the machine stores the election's term, and reports its copy
	Hold      Role = "hold"           // the machine makes its copy writable
	StandBy   Role = "stand by"       // the machine accepts the primary's rounds
)

// RoleIn returns the machine's role under an order, which must not be nil. A machine without data
// follows an order of any term, because a new dataset of the same name counts its terms anew.
func (c Replica) RoleIn(order *registry.Dataset) Role {
	switch {
	case order.Term.Compare(c.Term) < 0 && c.hasData():
		return Refuse
	case order.Removed, c.IsToDrop(order):
		return Drop
	case order.InElection():
		return CloseTerm
	case order.Primary == c.Machine:
		return Hold
	}
	return StandBy
}

// IsToDrop says that the machine is no longer to have a copy. Data stays during an election, which
// may find that no other copy is left, and while the machine is retiring: no standby may have its writes.
func (c Replica) IsToDrop(order *registry.Dataset) bool {
	mayBeNeeded := c.hasData() && (order.InElection() || slices.Contains(order.GetRetiring(), c.Machine))
	return slices.Contains(order.GetDropped(), c.Machine) && !mayBeNeeded
}

// NextState returns the state that a machine must have on its disk before it acts under an order.
// Storing that state closes all earlier terms.
func NextState(stored *registry.DatasetReplica, order *registry.Dataset, machine string) *registry.DatasetReplica {
	next := proto.CloneOf(stored)
	next.Term = order.Term
	next.Volumes = order.Volumes
	if order.InElection() {
		return next
	}
	next.PrimaryTerm = order.Term
	next.Primary = order.Primary
	next.Standbys = order.Standbys
	next.SetBack = nil
	if order.Primary == machine {
		next.Live = order.Term
	}
	return next
}

// Source is the data that a primary serves.
type Source string

const (
	WritableReplica Source = "the writable copy"
	NewestSnapshot  Source = "the newest snapshot"
	NewVolumes      Source = "new volumes"
	NoSource        Source = "nothing" // the machine lacks the data, and must not serve
)

// SourceFor returns the data with which the machine can be the primary of an order.
func (c Replica) SourceFor(order *registry.Dataset) Source {
	switch {
	case c.Writable:
		return WritableReplica
	case order.Origin != "" && c.hasReachedOrigin(order):
		return NewestSnapshot
	case !order.Started && !c.hasSnapshot():
		return NewVolumes
	}
	return NoSource
}

// hasReachedOrigin also accepts a snapshot after the origin, which a hand-over may have brought.
func (c Replica) hasReachedOrigin(order *registry.Dataset) bool {
	return Precedes(registry.ParseSnapshotID(order.Origin), c.Newest.String())
}

// LacksOrigin says that a primary's copy is from before the snapshot with which it took over, as
// after its disk was reverted.
func (c Replica) LacksOrigin(order *registry.Dataset) bool {
	if !c.Writable {
		return c.hasSnapshot() && !c.hasReachedOrigin(order)
	}
	origin := registry.ParseSnapshotID(order.Origin)
	served := c.HeldIn.Compare(origin.Term())
	isBehind := c.hasSnapshot() && c.Newest.Compare(origin) < 0
	return served < 0 || served == 0 && isBehind
}

// IsBeyondOrigin says that a snapshot has writes which the primary did not begin with. held is the
// last term in which the snapshot's machine was the primary.
func IsBeyondOrigin(id registry.SnapshotID, held *registry.Term, origin string) bool {
	ofOrigin := id.Term().Compare(registry.ParseSnapshotID(origin).Term()) == 0
	return (ofOrigin || id.Term().Compare(held) == 0) && !Precedes(id, origin)
}

// Precedes says that a snapshot is the named snapshot, or an earlier snapshot of the same term.
func Precedes(id registry.SnapshotID, name string) bool {
	other := registry.ParseSnapshotID(name)
	return id == other || id.Term().Compare(other.Term()) == 0 && id.Sequence < other.Sequence
}

// HasHandedOver says that a primary's successor has every write. final is the snapshot that the
// primary took after its units had left; zero: it has taken none yet.
func (c Replica) HasHandedOver(final, successorHas registry.SnapshotID) bool {
	return final != registry.SnapshotID{} && successorHas == c.Newest
}

package protocol

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// TermText is a term as messages carry it.
func TermText(t *registry.Term) string { return fmt.Sprintf("%d.%d", t.GetEpoch(), t.GetCount()) }

// Sender is the origin of a heartbeat, or of a round's request.
type Sender struct {
	Machine string // as its certificate proves
	Term    string // in which the machine claims to be the primary; see [TermText]
}

// IsPrimaryIn says that the receiver's order has the same primary and the same term as the message.
// An election has a term of its own, so a machine that knows of it refuses the former primary.
func (s Sender) IsPrimaryIn(order *registry.Dataset) bool {
	return order.GetPrimary() == s.Machine && TermText(order.GetTerm()) == s.Term
}

// AllowsRounds says whether a machine may send or receive snapshots under an order. During an
// election, a copy must stay as the machine has reported it.
func AllowsRounds(order *registry.Dataset) bool {
	return order != nil && !order.InElection() && !order.Removed
}

// RoundsGoOn says whether the rounds under way may outlast a change of the order. Otherwise they
// must have ended before the machine stores or reports the new order's term.
func RoundsGoOn(before, after *registry.Dataset) bool {
	if before == nil || after == nil {
		return false
	}
	sameTerm := before.Term.Compare(after.Term) == 0
	sameCopies := slices.Equal(before.Standbys, after.Standbys) && slices.Equal(before.Volumes, after.Volumes)
	return sameTerm && sameCopies && before.Removed == after.Removed
}

// Offer announces the stream of a snapshot to a standby.
type Offer struct {
	Snapshot registry.SnapshotID
	Known    registry.SnapshotID // the newest snapshot that the primary believes both machines to have
}

var (
	errNotNewer = errors.New("it has a newer snapshot than the primary")
	errChanged  = errors.New("its copy has changed since the primary compared it")
)

// Check says why a standby in a term must refuse the stream. newest is the standby's newest
// snapshot, and listed was the newest when the primary last asked. The two differ if a stream
// that the primary had given up has ended well.
func (o Offer) Check(term *registry.Term, newest, listed registry.SnapshotID) error {
	switch {
	case o.Snapshot.Term().Compare(term) != 0, o.Snapshot.Compare(newest) <= 0:
		return errNotNewer
	case newest != o.Known && newest != listed:
		return errChanged
	}
	return nil
}

// Progress is the primary's knowledge of one standby. The zero value is a standby without a round yet.
type Progress struct {
	Has       registry.SnapshotID // the newest snapshot that the standby has acknowledged
	Fails     bool                // its last round has failed
	FailsFor  time.Duration       // for how long its rounds have failed by its own fault
	SilentFor time.Duration       // since it last made a promise or took data; 0: it has made none, or is no grantor
	BusyFor   time.Duration       // since the round under way began; 0: there is none
}

// IsFailing says that waiting for the standby is unlikely to help. A slow standby is not failing.
func (p Progress) IsFailing() bool { return max(p.FailsFor, p.SilentFor) >= silentTimeout }

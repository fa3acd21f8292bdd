package membership

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Fault is why this machine's etcd member doesn't run. The machine goes on as an ordinary
// one meanwhile, through the other control machines' gates, so that its units stay.
type Fault struct {
	Reason     string // for operators; empty: nothing to report
	Since      time.Time
	Unfit      bool   // the cause isn't lack of space, so the member's data is not trusted
	SpaceBytes uint64 // bytes that must be free for the next try; 0: the usual amount
	Tries      int    // to start a new member
	Lost       uint64 // the member that was given up; it is reported for a while, so that this machine gets its place back
}

// DiskFull is the Reason of a fault that ends once there is room.
const DiskFull = "disk full"

// grownRoom is for a member that failed to write: etcd begins each log file with 64 MB.
const grownRoom = 80 << 20

// IsSet says whether there is a fault.
func (f Fault) IsSet() bool { return f.Reason != "" || f.Unfit }

// FaultOf is the fault of a member that failed with this message.
func FaultOf(why string, now time.Time) Fault {
	switch {
	case strings.Contains(why, "no space left on device"), strings.Contains(why, "disk quota exceeded"):
		return Fault{Reason: DiskFull, Since: now, SpaceBytes: grownRoom}
	case strings.Contains(why, "tocommit"): // raft: the leader knows that this member had more entries
		why = "its data was restored to an older state"
	}
	const whyMax = 200 // bytes; the journal has all of it
	return Fault{Reason: strings.ToValidUTF8(why[:min(len(why), whyMax)], ""), Since: now, Unfit: true}
}

// Local is what a machine without a running etcd member knows of its own.
type Local struct {
	Answered bool             // the registry has answered
	Record   *registry.Member // the registry's record of it; nil: there is none
	HasData  bool
	HasSpace bool
	Fault    Fault
	Now      time.Time
}

// Action is what a machine does next about its own member.
type Action string

const (
	Wait          Action = "wait"
	ReportNoSpace Action = "say that there is no room"
	StartNew      Action = "start a new member"
	Resume        Action = "start the member with its data"
	GiveUp        Action = "ask for the member to be replaced"
	PutAside      Action = "put the data aside"
	ClearFault    Action = "be a machine like all others"
	StayOrdinary  Action = "be an ordinary machine"
)

const (
	// othersSilent is how long the others may take to answer. After that this member is tried
	// again, whatever its fault: they may have no majority without it.
	othersSilent = 5 * time.Second
	// replaceLimit is how long they may take to replace it.
	replaceLimit = time.Minute
)

// Next decides what to do about this machine's etcd member. Data is put aside only when the
// others, who have a majority, say that it no longer belongs to a member.
func (s Local) Next() Action {
	givenUp := s.Record != nil && s.Record.EtcdId == s.Fault.Lost
	sickFor := s.Now.Sub(s.Fault.Since)
	if s.HasData {
		switch {
		case s.Answered && (s.Record == nil || s.Fault.Lost != 0 && !givenUp):
			return PutAside
		case !s.HasSpace:
			return ReportNoSpace
		case !s.Fault.Unfit && (s.Fault.SpaceBytes == 0 || sickFor >= othersSilent): // a write may fail though there seems to be room
			return Resume
		case !s.Fault.Unfit:
			return Wait
		case !s.Answered && sickFor >= othersSilent, sickFor >= replaceLimit:
			return Resume
		case s.Answered && !givenUp && s.Fault.Reason != "":
			return GiveUp
		}
		return Wait
	}
	switch {
	case !s.Answered, givenUp: // also true for the records of an outside etcd, which have no id
		return Wait
	case s.Record == nil && s.HasSpace && sickFor >= replaceLimit:
		return ClearFault
	case s.Record == nil:
		return StayOrdinary
	case s.Record.Promoted: // it has voted, and has lost the record of its votes
		return GiveUp
	case !s.HasSpace:
		return ReportNoSpace
	case s.Fault.Unfit && s.Fault.Lost == 0 && sickFor < replaceLimit: // it didn't start; the leader chooses another
		return Wait
	}
	return StartNew
}

// WentOnWithout says whether a registry with these members comes after one whose only member
// was that of machine m, added at the revision sole. It is true for only one of two such
// registries.
func WentOnWithout(members []registry.Record, m registry.MachineID, sole registry.Revision) bool {
	same := func(r registry.Record) bool { return r.Key == registry.MemberKey(m) && r.Created == sole }
	later := func(r registry.Record) bool { return r.Created > sole }
	return !slices.ContainsFunc(members, same) && slices.ContainsFunc(members, later)
}

package node

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// fault is why this machine's etcd member doesn't run. The machine goes on as an ordinary
// one meanwhile, through the other control machines' gates, so that its units stay.
type fault struct {
	why   string // for operators; empty: nothing to report
	since time.Time
	unfit bool   // the cause isn't lack of room, so the member's data is not trusted
	room  uint64 // bytes that must be free for the next try; 0: memberRoom
	tries int    // to start a new member
	lost  uint64 // the member that was given up; it is reported for a while, so that this machine gets its place back
}

const (
	memberRoom = 16 << 20 // bytes that must be free for the etcd member to start
	// grownRoom is for a member that failed to write: etcd begins each log file with 64 MB.
	grownRoom = 80 << 20
	diskFull  = "disk full"
	joinTries = 15 // two seconds apart; then a new member counts as one that doesn't start
)

func (f fault) any() bool { return f.why != "" || f.unfit }

// faultOf is the fault of a member that failed with this message.
func faultOf(why string, now time.Time) fault {
	switch {
	case strings.Contains(why, "no space left on device"), strings.Contains(why, "disk quota exceeded"):
		return fault{why: diskFull, since: now, room: grownRoom}
	case strings.Contains(why, "tocommit"): // raft: the leader knows that this member had more entries
		why = "its data was set back to an older state"
	}
	const whyMax = 200 // bytes; the journal has all of it
	return fault{why: strings.ToValidUTF8(why[:min(len(why), whyMax)], ""), since: now, unfit: true}
}

// memberSight is what a machine without a running etcd member knows of its own.
type memberSight struct {
	read    bool             // the registry has answered
	own     *registry.Member // the registry's record of it; nil: there is none
	hasData bool
	hasRoom bool
	fault   fault
	now     time.Time
}

type memberStep string

const (
	stepWait     memberStep = "wait"
	stepNoRoom   memberStep = "say that there is no room"
	stepJoin     memberStep = "start a new member"
	stepResume   memberStep = "start the member with its data"
	stepGiveUp   memberStep = "ask for the member to be replaced"
	stepPutAside memberStep = "put the data aside"
	stepForget   memberStep = "be a machine like all others"
	stepOrdinary memberStep = "be an ordinary machine"
)

const (
	// othersSilent is how long the others may take to answer. After that this member is tried
	// again, whatever its fault: they may have no majority without it.
	othersSilent = 5 * time.Second
	// replaceLimit is how long they may take to replace it. An older leader never does.
	replaceLimit = time.Minute
	// leaveLimit is how long they may take to write down that they have removed it, which ends
	// it. That takes an election if this machine led.
	leaveLimit = 20 * time.Second
)

// next decides what to do about this machine's etcd member. Data is put aside only when the
// others, who have a majority, say that it no longer belongs to a member.
func (s memberSight) next() memberStep {
	givenUp := s.own != nil && s.own.EtcdId == s.fault.lost
	sickFor := s.now.Sub(s.fault.since)
	if s.hasData {
		switch {
		case s.read && (s.own == nil || s.fault.lost != 0 && !givenUp):
			return stepPutAside
		case !s.hasRoom:
			return stepNoRoom
		case !s.fault.unfit && (s.fault.room == 0 || sickFor >= othersSilent): // a write may fail though there seems to be room
			return stepResume
		case !s.fault.unfit:
			return stepWait
		case !s.read && sickFor >= othersSilent, sickFor >= replaceLimit:
			return stepResume
		case s.read && !givenUp && s.fault.why != "":
			return stepGiveUp
		}
		return stepWait
	}
	switch {
	case !s.read, givenUp: // also true for the records of an outside etcd, which have no id
		return stepWait
	case s.own == nil && s.hasRoom && sickFor >= replaceLimit:
		return stepForget
	case s.own == nil:
		return stepOrdinary
	case s.own.Promoted: // it has voted, and has lost the record of its votes
		return stepGiveUp
	case !s.hasRoom:
		return stepNoRoom
	case s.fault.unfit && s.fault.lost == 0 && sickFor < replaceLimit: // it didn't start; the leader chooses another
		return stepWait
	}
	return stepJoin
}

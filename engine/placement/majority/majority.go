package majority

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// State says how far the other members can rely on a member.
type State int

const (
	Steady   State = iota // it has served for long enough to have joined the others
	Starting              // it is on its way to Steady
	Changing              // it is about to stop, or its new version has not proved good yet
	Down                  // it has failed, was stopped, or has no machine
	Unknown               // its machine does not answer
)

// Member is one member of a store.
type Member struct {
	Name   unit.Name
	State  State
	Serves bool // by its machine's last report
	Stops  bool // the question is about this member
}

// Wait is why members may not stop now.
type Wait struct {
	Text string
	// Lasting says that the wait does not end by itself, because another member is down.
	Lasting bool
}

// Of returns how many of a store's members have to serve.
func Of(members int) int { return members/2 + 1 }

// Judge says why the members with Stops may not stop now; nil if they may.
//
// It waits only where that can help. A store of two, or one whose majority is on one machine, loses
// its majority whenever these members stop, so they may do so once all others are steady.
func Judge(quorum string, members []Member) *Wait {
	var others []Member
	var stopping, serving, unknown int
	for _, m := range members {
		switch {
		case m.Serves && m.Stops:
			stopping++
		case m.Serves:
			serving++
		case m.State == Unknown:
			unknown++
		}
		if !m.Stops {
			others = append(others, m)
		}
	}
	need := Of(len(members))
	if stopping == 0 && serving < need {
		return nil // no member may be able to recover until several have the repaired version
	}
	busy, isBusy := find(others, Changing)
	if !isBusy && stopping > 0 {
		busy, isBusy = find(others, Starting)
	}
	if isBusy {
		return &Wait{Text: fmt.Sprintf("the members of quorum %s stop one at a time, and %s has not settled yet", quorum, busy.Name)}
	}
	absent, isAbsent := find(others, Down, Unknown)
	isLostAlready := stopping+serving+unknown < need
	if serving >= need || !isAbsent || isLostAlready {
		return nil
	}
	how := "does not serve"
	if absent.State == Unknown {
		how = "is on a machine that does not answer"
	}
	text := fmt.Sprintf("quorum %s would lose its majority, because %s %s; bring it back, or if it has left the store: clusterctl destroy %[2]s", quorum, absent.Name, how)
	return &Wait{Text: text, Lasting: true}
}

// find returns the first member that is in one of the states.
func find(members []Member, states ...State) (Member, bool) {
	for _, m := range members {
		if slices.Contains(states, m.State) {
			return m, true
		}
	}
	return Member{}, false
}

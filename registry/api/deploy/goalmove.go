package deploy

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// judgeMove returns the progress of a unit that was asked to move.
func (g Goal) judgeMove(u api.Unit) Outcome {
	switch {
	case !u.Known || u.Target == "gone":
		if !u.Known && !g.Seen {
			return Outcome{Waiting: "the change to arrive"}
		}
		return g.failed(api.ExitFailed, "it was destroyed meanwhile by %s", cmp.Or(u.Who, "someone"))
	case u.Revision < g.Revision:
		return Outcome{Waiting: "the change to arrive"}
	case u.Wish != nil && u.Wish.Machine != g.To:
		return g.failed(api.ExitFailed, "%s asked for another machine meanwhile, %s", cmp.Or(u.Wish.Who, "someone"), cmp.Or(u.Wish.Hostname, u.Wish.Machine.Short()))
	case u.Wish != nil && len(u.Wish.Declined) > 0:
		return g.failed(api.ExitUnplaced, "%s can't take it, and nothing was changed:\n  %s", cmp.Or(u.Wish.Hostname, u.Wish.Machine.Short()), strings.Join(u.Wish.Declined, "\n  "))
	case u.Wish != nil && u.Pending != nil:
		why, _ := blocker(u.Pending)
		return Outcome{Waiting: why}
	case u.Wish != nil:
		return Outcome{Waiting: "the engine to decide"}
	}
	s := u.On(g.To)
	if s == nil || s.Assigned == "gone" || s.Unclaimed {
		where := g.describeAll(u.States)
		return g.failed(api.ExitFailed, "it went elsewhere meanwhile: %s", cmp.Or(where, "it is on no machine"))
	}
	as := Goal{Verb: "start", Name: g.Name, Generation: s.Generation}
	if u.Target == "loaded" {
		as.Verb = "load"
	}
	o := as.judgeState(s)
	switch {
	case o.Err != nil:
		return g.failedOn(s, cmp.Or(s.Reason, result(s)))
	case !o.Done:
		return o
	case len(u.States) > 1:
		return Outcome{Waiting: g.describeAll(u.States)}
	}
	return Outcome{Done: true, Line: fmt.Sprintf("Unit %s moved to %s", g.Name, Place(s, false))}
}

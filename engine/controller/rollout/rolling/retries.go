package rolling

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// JudgeRetrying is [Judge] for an instance that systemd may restart a number of times, as one that exits
// until its database listens. The machine counts them, so a new leader grants no more.
func JudgeRetrying(a *registry.Assignment, o *registry.Observed, watched, ends bool, retries uint32) (State, string) {
	begun := o.File == a.File && o.Generation >= a.Generation && !o.Unclaimed
	switch {
	case retries == 0 || !watched || !begun:
		return Judge(a, o, watched, ends)
	case o.Restarts > retries:
		return Failed, fmt.Sprintf("%s, also after %d restarts", ended(o), retries)
	case o.Sub == "auto-restart", o.Restarts > 0 && o.Active == "activating":
		return Changing, ""
	}
	first := proto.CloneOf(o)
	first.Restarts = 0
	state, why := Judge(a, first, watched, ends)
	if state == Failed && o.Health != "unhealthy" { // systemd passes through "failed" before a restart
		state = Failing
	}
	return state, why
}

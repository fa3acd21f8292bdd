package floatingip

import (
	"testing"
	"time"
)

func TestCutOffHolderGivesWayOnlyToASuccessor(t *testing.T) {
	var d deference
	for _, step := range []struct {
		name                           string
		second                         int64
		cutOff, claimed, quiet, yields bool
	}{
		{name: "a member of the cluster defends its address", claimed: true},
		{name: "without a quorum it keeps the address", second: 60, cutOff: true, quiet: true},
		{name: "it hears a successor", second: 65, cutOff: true, claimed: true, quiet: true, yields: true},
		{name: "one announcement is lost", second: 75, cutOff: true, quiet: true, yields: true},
		{name: "the successor has died", second: 80, cutOff: true, quiet: true},
		{name: "it has just rejoined", second: 85, claimed: true, quiet: true, yields: true},
		{name: "the address is still its own", second: 100, claimed: true},
	} {
		now := time.Unix(step.second, 0)
		d.observe(now, step.cutOff, step.claimed)
		if d.isQuiet(now) != step.quiet || d.yields(now) != step.yields {
			t.Errorf("%s: quiet is %v, and yields is %v", step.name, d.isQuiet(now), d.yields(now))
		}
	}
}

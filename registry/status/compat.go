package status

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lazy"
)

// unreadable matches what a machine reports about a unit text that it doesn't
// understand: a line of the file, a section that systemd can't run, or the path of a
// file that came with the unit. Older release: only a machine whose release is not
// the leader's is matched.
var unreadable = lazy.Regexp(`^\S+:\d+: |^Unit \S+ has a bad unit file setting|^runs systemd \d+: \S+:\d+: .*\./`)

// tooOld adds the cause to a machine's complaint about a unit's text in a
// half-upgraded cluster: the clusterd that checked the text on submission is
// newer than the machine's.
func tooOld(reason string, machine, leader *registry.Machine) string {
	there, newest := machine.GetSoftware(), leader.GetSoftware()
	if there == "" || newest == "" || there == newest || !unreadable().MatchString(reason) {
		return reason
	}
	return fmt.Sprintf("clusterd %s on %s does not know all that this unit has; install %s there, as the leader has it, then start the unit again: %s",
		there, machine.GetHostname(), newest, reason)
}

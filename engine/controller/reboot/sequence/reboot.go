package sequence

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Machine is one that is to be rebooted.
type Machine struct {
	ID      registry.MachineID
	Name    string
	Phase   registry.RebootPhase
	Since   time.Time // since when it is in that phase, as far as is known
	Control bool      // a member of etcd runs on it
	Alive   bool      // and not suspected
	Back    bool      // it is alive in a different boot from the one that was to end
	Failed  bool      // nothing more is done about it
	Closed  bool      // nobody ordered it, and its window has closed
	Without []string  // the ids of machines that need not be there
	// Leaving are units that are about to leave it. Needed says why those that stay on it
	// may not stop now; Final says that this won't change by itself.
	Leaving []string
	Needed  string
	Final   bool
	Unwell  []string // units that were healthy before their machine's turn, and aren't now
	Data    string   // why a replicated volume holds up its phase
}

// Missing is a machine that isn't there.
type Missing struct {
	ID         registry.MachineID
	Name       string
	Control    bool
	OnlyMember bool // the machine is there, and its etcd member is down
}

// Step is what is to be done about one machine.
type Step struct {
	Machine registry.MachineID // empty: nothing is to be done
	To      registry.RebootPhase
	Done    bool      // the reboot is finished: its record is removed
	Failed  string    // why it ends here, also for all machines that wait
	Waits   string    // what is waited for
	At      time.Time // when to look again at the latest; zero: when something changes
}

// Next returns the next step. The machines come in the order in which it is their turn; limit
// is how long each may stay in one phase.
func Next(all []Machine, missing []Missing, limit time.Duration, now time.Time) Step {
	for _, m := range all {
		if m.Back && (m.Failed || m.Phase == registry.RebootPhase_REBOOT_WAITING) { // rebooted by somebody else
			return Step{Machine: m.ID, Done: true}
		}
		if m.Closed && (m.Failed || m.Phase == registry.RebootPhase_REBOOT_WAITING || m.Phase == registry.RebootPhase_REBOOT_LEAVING) {
			return Step{Machine: m.ID, Done: true} // its next window is another try
		}
	}
	for _, m := range all {
		if !m.Failed && m.Phase != registry.RebootPhase_REBOOT_WAITING {
			return m.goOn(missing, limit, now)
		}
	}
	for _, m := range all {
		if !m.Failed {
			return m.begin(missing, limit, now)
		}
	}
	return Step{}
}

// begin starts a machine's turn.
func (m Machine) begin(missing []Missing, limit time.Duration, now time.Time) Step {
	if why := m.Held(missing); why != "" {
		return m.wait(why, limit, now)
	}
	return Step{Machine: m.ID, To: registry.RebootPhase_REBOOT_LEAVING}
}

// goOn returns the next step of the machine whose turn it is.
func (m Machine) goOn(missing []Missing, limit time.Duration, now time.Time) Step {
	switch {
	case m.Phase == registry.RebootPhase_REBOOT_BACK && !m.Alive:
		return m.wait("it was back, and is missing again", limit, now)
	case m.Phase == registry.RebootPhase_REBOOT_BACK && len(m.Unwell) > 0:
		return m.wait("it is back, but not healthy yet: "+some(m.Unwell), limit, now)
	case m.Phase == registry.RebootPhase_REBOOT_BACK && m.Data != "":
		return m.wait("it is back, but "+m.Data, limit, now)
	case m.Phase == registry.RebootPhase_REBOOT_BACK:
		return Step{Machine: m.ID, Done: true}
	case m.Back:
		return Step{Machine: m.ID, To: registry.RebootPhase_REBOOT_BACK}
	case m.Phase == registry.RebootPhase_REBOOT_DOWN && m.Alive:
		return m.wait("it did not go down (clusterctl events shows what blocks the reboot)", limit, now)
	case m.Phase == registry.RebootPhase_REBOOT_DOWN:
		return m.wait("it did not come back", limit, now)
	case !m.Alive: // after a power cut it comes back in a new boot; after a restart of clusterd, in this one
		return m.wait("it is missing", limit, now)
	case m.Data != "":
		return m.wait(m.Data, limit, now)
	case len(m.Leaving) > 0:
		return m.wait("units have not left it yet: "+some(m.Leaving), limit, now)
	case m.Needed != "" && m.Final:
		return Step{Machine: m.ID, Failed: m.Needed}
	case m.Needed != "":
		return m.wait(m.Needed, limit, now)
	}
	if why := m.Held(missing); why != "" {
		return m.wait(why, limit, now)
	}
	return Step{Machine: m.ID, To: registry.RebootPhase_REBOOT_DOWN}
}

// Held says which missing machine keeps m from being rebooted. Two control machines are
// never away together.
func (m Machine) Held(missing []Missing) string {
	for _, other := range missing {
		switch {
		case other.OnlyMember && m.Control && other.ID != m.ID:
			return fmt.Sprintf("it is a control machine, and the etcd member of %s is down", other.Name)
		case other.OnlyMember:
		case other.ID == m.ID:
			return "it is missing"
		case m.Control && other.Control:
			return fmt.Sprintf("it is a control machine, and so is %s, which is missing", other.Name)
		case !slices.Contains(m.Without, string(other.ID)):
			return other.Name + " is missing"
		}
	}
	return ""
}

// wait returns no step until the limit is over, and then a failure.
func (m Machine) wait(why string, limit time.Duration, now time.Time) Step {
	if end := m.Since.Add(limit); now.Before(end) {
		return Step{Waits: why, At: end}
	}
	return Step{Machine: m.ID, Failed: fmt.Sprintf("%s, after %v", why, limit)}
}

// someMax is how many names a text has.
const someMax = 3

func some(names []string) string {
	text := strings.Join(names[:min(len(names), someMax)], ", ")
	if more := len(names) - someMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

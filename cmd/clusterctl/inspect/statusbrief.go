package inspect

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/attention"
	"github.com/clusterd/clusterd/registry/api"
)

// detailedMax is for how many units of a pattern status asks their machines. Each costs a run of
// systemctl and one of journalctl, which is most of a minute for a thousand units.
const detailedMax = 30

// chooseBrief says which units of a pattern are shown from the registry's records alone. Of many
// units, only the first that have a problem get the details, unless the user asked for them.
func (s *statusOf) chooseBrief(units []api.Unit) (brief []bool, count int) {
	brief = make([]bool, len(units))
	if len(units) <= detailedMax || s.chosen || s.full {
		return brief, 0
	}
	now := time.Now()
	for i, u := range units {
		if _, troubled := attention.OfUnit(u, now); !troubled || i-count == detailedMax {
			brief[i] = true
			count++
		}
	}
	return brief, count
}

// fromRecords is what a unit's machines last reported, in the form of systemctl status and with
// its exit code.
func fromRecords(u api.Unit, states []api.UnitState) (text string, exit int) {
	var b strings.Builder
	for i, s := range states {
		if len(states) > 1 {
			fmt.Fprintf(&b, "%smachine %s %s (%s)\n", strings.Repeat("\n", min(i, 1)), s.Machine.Short(), s.Hostname, s.MachineIs)
		}
		dot := "●"
		switch s.Active {
		case "active", "reloading", "refreshing":
		case api.Unknown:
			exit = max(exit, api.ExitNoAnswer)
		default:
			exit = max(exit, api.ExitInactive)
			dot = cmp.Or(map[string]string{"failed": "×", "inactive": "○"}[s.Active], dot)
		}
		fmt.Fprintf(&b, "%s %s\n", dot, titleOf(u))
		fmt.Fprintf(&b, "     Loaded: %s\n     Active: %s (%s)", cmp.Or(s.Load, api.Unknown), s.Active, s.Sub)
		if !s.Since.IsZero() {
			fmt.Fprintf(&b, " since %s; %s ago", s.Since.Local().Format("Mon 2006-01-02 15:04:05 MST"), ago(s.Since))
		}
		b.WriteString("\n")
		if s.MainPID != 0 {
			fmt.Fprintf(&b, "   Main PID: %d\n", s.MainPID)
		}
	}
	return b.String(), exit
}

// titleOf is a unit's name with its description.
func titleOf(u api.Unit) string {
	if u.Description == "" {
		return string(u.Name)
	}
	return string(u.Name) + " - " + u.Description
}

package systemd

import (
	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/unit"
)

// withPause shows nsrun's pause in a crash loop as systemd shows its own, with the end of the last
// run. To systemd the unit is starting, and has not failed.
func withPause(notes continuity.Dir, u unit.Name, s agent.Status) agent.Status {
	if s.PreviousResult == "success" && notes.Crashes(string(u)).Count > 0 { // the pause makes a short run look long
		s.PreviousResult = ""
	}
	if s.Sub != "start" || s.Restarts == 0 || s.MainPID == 0 {
		return s
	}
	if c := notes.Crashes(string(u)); c.PausedPID == int(s.MainPID) && c.Announced {
		s.Sub = "auto-restart"
		s.MainPID = 0
		s.Result = c.Last.Result
		s.ExitStatus = int32(c.Last.Status)
	}
	return s
}

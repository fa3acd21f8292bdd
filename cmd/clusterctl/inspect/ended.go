package inspect

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// outOfMemory describes the kills for lack of memory in a unit; empty if there were none.
func outOfMemory(s api.UnitState) string {
	text := "out of memory: the kernel killed a process"
	switch {
	case s.OOMKills > 1:
		text = fmt.Sprintf("out of memory: the kernel killed %d processes", s.OOMKills)
	case s.OOMKills == 0 && !s.OutOfMemory:
		return ""
	}
	if s.OutOfMemory {
		text += ", which ended the last run"
	}
	return text
}

// staleHealth says whether a line of systemctl status shows the good health of a container that
// has ended: systemd keeps the text until the next start. A failed check may explain the end, and stays.
func staleHealth(line string, s api.UnitState) bool {
	text := strings.TrimSpace(line)
	ended := s.Active == "failed" || s.Active == "inactive" || strings.HasPrefix(s.Sub, "auto-restart")
	return ended && (text == `Status: "healthy"` || strings.HasPrefix(text, `Status: "starting`))
}

package outputpipe

import "strings"

// The reader names the units whose output is blocked in its status text, which systemctl status shows.
// clusterd reads it there, since it lacks the right to look at the containers' pipes.
const (
	blockedPrefix = "blocked="
	// blockedBytesMax keeps the text within one message to systemd.
	blockedBytesMax = 3500
)

// BlockedStatus returns the reader's status text; empty if no unit is blocked.
func BlockedStatus(units []string) string {
	if len(units) == 0 {
		return ""
	}
	text := blockedPrefix + units[0]
	for _, name := range units[1:] {
		if len(text)+len(name) < blockedBytesMax {
			text += " " + name
		}
	}
	return text
}

// BlockedIn returns the units that a status text names.
func BlockedIn(status string) []string {
	names, isBlocked := strings.CutPrefix(status, blockedPrefix)
	if !isBlocked {
		return nil
	}
	return strings.Fields(names)
}

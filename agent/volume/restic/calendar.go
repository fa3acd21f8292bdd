package restic

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// Next returns the first time after a given one that is in any of the calendars.
func Next(ctx context.Context, calendars []string, after time.Time) (time.Time, error) {
	args := append([]string{"calendar", fmt.Sprint("--base-time=@", after.Unix()), "--"}, calendars...)
	cmd := exec.CommandContext(ctx, "systemd-analyze", args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMD_COLORS=0")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return time.Time{}, fmt.Errorf("systemd-analyze calendar: %w: %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	next := earliest(string(out))
	if next.IsZero() {
		return next, fmt.Errorf("Backup=%s has no further time; change it", strings.Join(calendars, ", "))
	}
	return next, nil
}

// earliest reads the output of systemd-analyze, which repeats a time in UTC if the machine has another zone.
func earliest(out string) (first time.Time) {
	for line := range strings.Lines(out) {
		label, text, _ := strings.Cut(strings.TrimSpace(line), ": ")
		at, err := time.Parse("Mon 2006-01-02 15:04:05 UTC", text)
		if err == nil && (label == "Next elapse" || label == "(in UTC)") && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

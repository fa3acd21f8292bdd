//go:build linux

package doctor

import (
	"context"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/agent/service"
)

// services reports the per-machine services that have failed. One that doesn't run may
// just be unused.
func services(ctx context.Context) (found []Finding) {
	units, err := service.InstalledUnits(ctx)
	if err != nil || len(units) == 0 {
		return nil // clusterd isn't installed
	}
	failed, _ := exec.CommandContext(ctx, "systemctl", append([]string{"list-units", "--plain", "--no-legend", "--state=failed", "--"}, units...)...).Output() // see systemd
	for line := range strings.Lines(string(failed)) {
		unit, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		found = append(found, Finding{About: "services", Grade: Doubt, Is: unit + " has failed", Fix: "see journalctl -u " + unit})
	}
	return found
}

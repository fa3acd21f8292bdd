package address

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Release removes the addresses of units that were killed. systemd would first wait for their
// processes, which stay for as long as a disk hangs.
func Release(ctx context.Context, units []unit.Name) error {
	ctx, cancel := context.WithTimeout(ctx, removalMax)
	defer cancel()
	show := []string{"show", "--property=Requires", "--value", "--"}
	for _, u := range units {
		show = append(show, string(u))
	}
	required, err := exec.CommandContext(ctx, "systemctl", show...).Output()
	if err != nil {
		return fmt.Errorf("ask systemd for their floating addresses: %w", err)
	}
	for name := range strings.FieldsSeq(string(required)) {
		if template, _ := unit.Name(name).Template(); template != Template {
			continue
		}
		stop := exec.CommandContext(ctx, "systemctl", "stop", "--job-mode=ignore-dependencies", "--", name)
		if said, err := stop.CombinedOutput(); err != nil {
			return fmt.Errorf("stop %s: %w: %s", name, err, strings.TrimSpace(string(said)))
		}
	}
	return nil
}

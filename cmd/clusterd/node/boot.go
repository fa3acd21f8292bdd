package node

import (
	"context"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine"
)

// incarnation names this boot of the machine, be it a soft one.
func (d *daemon) incarnation(ctx context.Context) (string, error) {
	bootID, err := machine.BootID("")
	if err != nil {
		return "", err
	}
	userspace, err := d.driver.Userspace(ctx)
	if err != nil {
		d.log.Warn("systemd does not say whether there was a soft reboot; if there was, restart clusterd", "error", err)
	}
	return agent.Incarnation(d.RunDir, d.driver.UnitDir(), bootID, userspace)
}

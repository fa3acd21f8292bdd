package node

import (
	"cmp"
	"context"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/cmd/clusterd/config"
	"github.com/clusterd/clusterd/registry"
)

const (
	// needsEach is how often this machine's system is asked whether it wants a reboot.
	needsEach = 10 * time.Second
	// needsProgramEach is how often a program is asked that: the program looks at all processes.
	needsProgramEach = 10 * time.Minute
)

// watchReboots tells the cluster when this machine's system wants a reboot, and whether it
// may have that now.
func (d *daemon) watchReboots(ctx context.Context) {
	var asked time.Time
	said := ""
	var told *agent.Agent // each role of the machine has its own agent
	for last := (agent.RebootWish{}); ; {
		now := time.Now()
		if now.Sub(asked) >= needsProgramEach {
			asked, said = now, machine.NeedsRestarting(ctx)
		}
		wish := agent.RebootWish{Why: cmp.Or(machine.RebootNeeded(""), machine.MarkedForReboot(d.RebootFile), said)}
		wish.Now = wish.Why != "" && d.RebootWhen == config.RebootWhenNeeded && d.RebootWindow.Open(now)
		if a := d.agent.Load(); a != nil && (wish != last || a != told && wish.Why != "") {
			a.SetRebootWish(wish)
			last, told = wish, a
		}
		if !registry.Sleep(ctx, needsEach) {
			return
		}
	}
}

package node

import (
	"cmp"
	"context"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/etcd"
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
	tick := time.NewTicker(needsEach)
	defer tick.Stop()
	var asked time.Time
	said := ""
	var told *agent.Agent // each role of the machine has its own agent
	for last := (agent.RebootWish{}); ; {
		now := time.Now()
		if now.Sub(asked) >= needsProgramEach {
			asked, said = now, machine.NeedsRestarting(ctx)
		}
		wish := agent.RebootWish{Why: cmp.Or(machine.RebootNeeded(""), machine.MarkedForReboot(d.RebootFile), said)}
		wish.Now = wish.Why != "" && d.RebootWhen == RebootWhenNeeded && d.RebootWindow.Open(now)
		if a := d.agent.Load(); a != nil && (wish != last || a != told && wish.Why != "") {
			a.SetRebootWish(wish)
			last, told = wish, a
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// stepDownMax is how long clusterd delays its end so that another etcd member leads.
const stepDownMax = 500 * time.Millisecond

// afterStepDown returns a context that ends after ctx, once the member doesn't lead etcd. When
// a machine shuts down, the engine moves its units at once; those writes must not meet the
// change of leader. A machine that has lost its address reaches nobody who could take over.
func afterStepDown(ctx context.Context, member *etcd.Member) (context.Context, context.CancelCauseFunc) {
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		if !moved(ctx) {
			limited, done := context.WithTimeout(later, stepDownMax)
			defer done()
			member.StepDown(limited)
		}
		cancel(context.Cause(ctx))
	})
	return later, func(cause error) {
		forget()
		cancel(cause)
	}
}

package enroll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Cluster is the client's cluster. If the request has none, the first call is Connect.
type Cluster interface {
	// Connect adds members to the client's configuration, and uses it. credentials may be nil.
	Connect(ctx context.Context, id string, members []*Machine, credentials *contexts.Credentials) error
	Machines(ctx context.Context) ([]api.Machine, error)
	Token(ctx context.Context, ttl time.Duration, worker bool) (string, error)
	// Starting names what is not up yet on a member: its proxy, a network or a tunnel.
	Starting(ctx context.Context, on registry.MachineID) error
	// Run returns the output of a script on a member.
	Run(ctx context.Context, on registry.MachineID, script string) (string, error)
}

// Progress is called concurrently.
type Progress interface {
	// Step says what is being done on a machine; empty: nothing.
	Step(m *Machine, text string)
	Warn(text string)
}

// Apply runs each phase on all machines in parallel, and stops after a phase that has failed.
// It follows [Plan.TryPaths].
func (p *Plan) Apply(ctx context.Context, cluster Cluster, progress Progress) error {
	phase := func(changes []*change, steps func(*change) []step) error {
		return runPhase(ctx, progress, changes, steps)
	}
	membership := func(c *change) []step { return p.membership(c, cluster) }
	isFirst := func(c *change) bool { return !c.enters || c.Machine == p.founder }
	if err := phase(p.changes, func(c *change) []step { return c.prepare }); err != nil {
		return err
	}
	if err := p.tryPaths(ctx, cluster, progress, afterFirewall); err != nil {
		return err
	}
	if p.Restore != nil {
		if err := p.readBackup(ctx, progress); err != nil {
			return err
		}
	}
	if err := phase(p.entering(), func(c *change) []step { return []step{p.beginStep(c)} }); err != nil {
		return err
	}
	if err := phase(p.where(isFirst), membership); err != nil {
		return err
	}
	if p.Cluster == "" {
		if err := p.connectFirst(ctx, cluster, progress, p.where(isFirst)); err != nil {
			return err
		}
	}
	if err := phase(p.where(func(c *change) bool { return !isFirst(c) }), membership); err != nil {
		return err
	}
	if err := phase(p.changes, func(c *change) []step { return finishSteps(c, cluster) }); err != nil {
		return err
	}
	grows := slices.ContainsFunc(p.changes, func(c *change) bool { return c.enters || c.unfinished })
	if grows && !p.Worker {
		wait := step{text: "wait until the control machines are chosen", run: func(ctx context.Context) error { return awaitControl(ctx, cluster) }}
		if err := runSteps(ctx, progress, p.Machines[0], []step{wait}); err != nil && ctx.Err() == nil {
			progress.Warn(err.Error() + "; see clusterctl status")
		}
	}
	started := p.where(func(c *change) bool { return len(finishSteps(c, cluster)) > 0 })
	if err := phase(started, func(c *change) []step { return []step{networksStep(c, cluster)} }); err != nil && ctx.Err() == nil {
		progress.Warn(err.Error())
	}
	return cmp.Or(ctx.Err(), p.connect(ctx, cluster, progress, p.Machines))
}

func (p *Plan) where(keep func(*change) bool) []*change {
	return slices.DeleteFunc(slices.Clone(p.changes), func(c *change) bool { return !keep(c) })
}

func (p *Plan) entering() []*change { return p.where(func(c *change) bool { return c.enters }) }

// connectFirst gives the client its cluster, through the control machines.
func (p *Plan) connectFirst(ctx context.Context, cluster Cluster, progress Progress, members []*change) error {
	if p.founder != nil {
		facts, err := sshhost.Probe(ctx, p.founder.Shell)
		if err != nil {
			return fmt.Errorf("%s: %w", p.founder.Target, err)
		}
		p.cluster = facts.Cluster
	}
	var control []*Machine
	for _, c := range members {
		if c.control || c.Machine == p.founder {
			control = append(control, c.Machine)
		}
	}
	return p.connect(ctx, cluster, progress, control)
}

func finishSteps(c *change, cluster Cluster) []step {
	if c.Active && !c.enters && !c.unfinished {
		return nil
	}
	return []step{
		{text: "wait for its first heartbeat", run: func(ctx context.Context) error { return awaitAlive(ctx, cluster, c.MachineID) }},
		scriptStep(c.Machine, "clean up", "rm -f "+pendingFile),
	}
}

func runPhase(ctx context.Context, progress Progress, changes []*change, steps func(*change) []step) error {
	const machinesMax = 10 // at a time; each holds a package in memory
	slots := make(chan struct{}, machinesMax)
	errs := make([]error, len(changes))
	var running sync.WaitGroup
	for i, c := range changes {
		slots <- struct{}{}
		running.Go(func() {
			errs[i] = runSteps(ctx, progress, c.Machine, steps(c))
			<-slots
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func runSteps(ctx context.Context, progress Progress, m *Machine, steps []step) error {
	defer progress.Step(m, "")
	for _, s := range steps {
		progress.Step(m, s.text)
		if s.installs {
			if holder := sshhost.PackageLockHolder(ctx, m.Shell); holder != "" {
				progress.Step(m, s.text+"; waiting for "+holder+", which has the package manager's lock")
			}
		}
		err := s.run(ctx)
		if _, ran := errors.AsType[*sshhost.ScriptError](err); ran && s.optional != "" {
			progress.Warn(fmt.Sprintf("%s: %s: %v; %s", m.Target, s.text, err, s.optional))
		} else if err != nil {
			return fmt.Errorf("%s: %s: %w", m.Target, s.text, err)
		}
	}
	return nil
}

package node

import (
	"context"
	"log/slog"
	"sync"

	"github.com/clusterd/clusterd/engine/task/apppurge"
	"github.com/clusterd/clusterd/engine/task/imagehosts"
	"github.com/clusterd/clusterd/engine/task/keyrotation"
	"github.com/clusterd/clusterd/engine/task/releasequeue"
	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/engine/task/volumeoperations"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// duty is one part of the leader's work. It has one of the two functions.
type duty struct {
	name string
	// standing runs on every control machine, and finds out itself when to act. Its error ends
	// the machine's control role.
	standing func(context.Context) error
	// inTerm runs from this machine's election until the leadership ends. The guard makes a write
	// fail once another machine leads. An error is logged, and the other duties continue.
	inTerm func(context.Context, registry.Precondition) error
}

// leaderWork lists all work of the leader. No other code starts any.
func (c *controller) leaderWork(copied *registry.Cache) []duty {
	return []duty{
		// The engine stands for election. While it leads, it places units, and runs the controllers of
		// engine/controllers.go as steps of the same pass: rollouts, releases, networks, volumes, reboots.
		{name: "engine", standing: func(ctx context.Context) error { return c.engine.Load().Run(ctx) }},
		// Moves, imports and restores. Without a leader that knows them, each is continued by the
		// control machine that has accepted it.
		{name: "operations on volumes", standing: c.withRunner(func(ctx context.Context, r runner.Runner, s server.Services) {
			volumeoperations.Controller{Runner: r, Do: s.VolumeTasks}.Run(ctx)
		})},
		// Without a leader that knows them, every control machine tries to begin them.
		{name: "waiting releases", standing: c.withRunner(func(ctx context.Context, r runner.Runner, s server.Services) {
			releasequeue.Task{Runner: r, Releaser: s.Releaser}.Run(ctx)
		})},
		{name: "purges and lifetimes of applications", standing: c.withRunner(func(ctx context.Context, r runner.Runner, s server.Services) {
			apppurge.Task{Runner: r, Purger: s.Purger}.Run(ctx)
		})},
		{name: "rotation of the keys", standing: c.withRunner(func(ctx context.Context, r runner.Runner, s server.Services) {
			keyrotation.Task{Runner: r, Authority: s.Authority}.Run(ctx)
		})},
		{name: "notifications", inTerm: func(ctx context.Context, precondition registry.Precondition) error {
			return c.notify(ctx, copied, c.store, precondition)
		}},
		{name: "scheduled backups of the cluster", inTerm: func(ctx context.Context, precondition registry.Precondition) error {
			c.backupScheduler(copied, c.store, precondition).Run(ctx)
			return nil
		}},
		{name: "verification of backups", inTerm: func(ctx context.Context, precondition registry.Precondition) error {
			c.backupVerifier(copied, precondition).Run(ctx)
			return nil
		}},
		{name: "hosts of pushed images", inTerm: func(ctx context.Context, precondition registry.Precondition) error {
			imagehosts.Run(ctx, copied, c.store, precondition, c.log)
			return nil
		}},
		{name: "membership of etcd", inTerm: c.maintainMembership},
	}
}

// withRunner makes a standing duty of a task. The task gets the services that the API's handlers use when it starts.
func (c *controller) withRunner(run func(context.Context, runner.Runner, server.Services)) func(context.Context) error {
	return loop(func(ctx context.Context) {
		services := c.server.Services()
		run(ctx, runner.Runner{Env: services.Env, Writer: services.Writer}, services)
	})
}

func (c *controller) maintainMembership(ctx context.Context, precondition registry.Precondition) error {
	if c.member == nil { // an outside etcd has its own operator
		return nil
	}
	m := etcd.Membership{Store: c.store, Cluster: c.member.Client(), Machine: c.id.Machine, Precondition: precondition,
		Log:      c.log,
		Identify: server.Identifier(c.id.Credentials)}
	return m.Run(ctx)
}

func standingTasks(duties []duty) (tasks []task) {
	for _, d := range duties {
		if d.standing != nil {
			tasks = append(tasks, task{d.name, d.standing})
		}
	}
	return tasks
}

// runTerm runs the duties of one term as the leader, and returns when all have ended.
func runTerm(ctx context.Context, duties []duty, precondition registry.Precondition, log *slog.Logger) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, d := range duties {
		if d.inTerm == nil {
			continue
		}
		running.Go(func() {
			if err := d.inTerm(ctx, precondition); err != nil && ctx.Err() == nil {
				log.Error("work of the leader has stopped", "work", d.name, "error", err)
			}
		})
	}
}

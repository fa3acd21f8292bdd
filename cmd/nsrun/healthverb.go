package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/healthcheck"
	"github.com/clusterd/clusterd/agent/healthcheck/keeper"
	"github.com/clusterd/clusterd/agent/runtime"
)

// healthcheck is podman's verb: it runs a container's check now. The result counts
// like any other.
func (a *app) healthcheck(args []string) error {
	rest, err := parse(nil, args, true)
	if err != nil {
		return err
	}
	if err := runtime.Seal(); err != nil {
		return err
	}
	if len(rest) == 1 && rest[0] == "serve" {
		return a.serveChecks()
	}
	if len(rest) != 2 || rest[0] != "run" {
		return usageError{fmt.Errorf("write %s healthcheck run CONTAINER", a.name)}
	}
	c, err := a.dir.Get(rest[1])
	switch {
	case err != nil:
		return err
	case !c.Running():
		return fmt.Errorf("%s: %w", c.Name, runtime.ErrStopped)
	case !c.Health.Exists():
		return fmt.Errorf("%s: has no health check; run it with --health-cmd", c.Name)
	}
	h := healthcheck.Of(a.dir, c)
	act, err := healthcheck.Once(context.Background(), a.dir, c, h)
	if err != nil {
		return err
	}
	why := h.Why()
	if why == "" {
		return nil
	}
	fmt.Fprintf(a.stdout, "%s: %s\n", h.Status, why)
	self, err := runtime.Executable()
	if err == nil {
		err = healthcheck.Act(a.dir, c, act, self)
	}
	if err != nil {
		return fmt.Errorf("%s: %s it, as it is unhealthy: %w", c.Name, act, err)
	}
	return exitError(1)
}

// serveChecks is nsrun-health.service: it runs the checks of all containers. It ends when
// an upgrade has put another program in this one's place, and systemd starts that.
func (a *app) serveChecks() error {
	unlock, err := healthcheck.Lock(a.dir)
	if err != nil {
		return err
	}
	defer unlock()
	self, err := runtime.Executable()
	if err != nil {
		return err
	}
	own, err := os.Stat(self)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	go func() {
		for range time.Tick(time.Minute) {
			if now, err := os.Stat(self); err == nil && !os.SameFile(now, own) {
				stop()
			}
		}
	}()
	withoutTime := func(_ []string, attr slog.Attr) slog.Attr {
		if attr.Key == slog.TimeKey {
			return slog.Attr{} // the journal adds it
		}
		return attr
	}
	log := slog.New(slog.NewTextHandler(a.stderr, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
	keeper.New(keeper.Config{Dir: a.dir, Nsrun: self, Log: log}).Run(ctx)
	return nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	goruntime "runtime"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/orders"
	"github.com/clusterd/clusterd/agent/service/healthd"
	"github.com/clusterd/clusterd/agent/service/healthd/prober"
	"github.com/clusterd/clusterd/unit/container/health"
	docker "github.com/clusterd/clusterd/unit/run"
)

// healthFlags say how to tell that a container is healthy: docker's, and podman's.
func healthFlags(o *runOptions) []flag {
	flags := []flag{{long: "no-healthcheck", set: boolean(&o.noHealth)}}
	for name := range docker.Names() {
		if what, ok := strings.CutPrefix(name, "health-"); ok {
			flags = append(flags, flag{long: name, text: func(v string) error { return o.health.Set(what, v) }})
		}
	}
	return flags
}

// healthCheck puts together what flags and image say.
func (o *runOptions) healthCheck(image health.Check) error {
	asked := o.health
	c := asked.Over(image)
	if o.noHealth {
		if len(asked.Test) > 0 && asked.Exists() {
			return usageError{errors.New("--no-healthcheck: can't be combined with --health-cmd; leave one of the two out")}
		}
		c = health.None()
	}
	if err := c.Check(); err != nil {
		return usageError{fmt.Errorf("--health-startup-cmd: %w", err)}
	}
	if !c.Exists() {
		if asked.OnFailure != "" && !o.noHealth {
			o.notes = append(o.notes, "--health-on-failure: there is nothing to check: no --health-cmd, and the image has no check")
		}
		c = health.Check{}
	}
	if o.spec.Awaited = o.notify == "healthy"; o.spec.Awaited && !c.Exists() {
		return usageError{errors.New("--sdnotify=healthy: there is nothing to check; add --health-cmd, or leave it out")}
	}
	o.spec.Health = c
	return nil
}

// ensureChecker makes sure that something runs the container's checks. Without root, and in a
// directory for trying things, nothing does.
func (a *app) ensureChecker(s runtime.Spec) {
	if !s.Health.Exists() || s.Health.Interval == health.Never || os.Geteuid() != 0 || os.Getenv("NSRUN_DIR") != "" {
		return
	}
	if err := healthcheck.SetUp(a.dir); err != nil {
		fmt.Fprintf(a.stderr, "%s: run %s: warning: its health check is not run: %v\n", a.name, s.Name, err)
	}
}

// awaitHealthy stays with a container that systemd has taken over, until that is
// healthy: nobody else may be there to check it. systemd ends us with the unit.
func (a *app) awaitHealthy(s runtime.Spec) error {
	c, err := a.dir.Read(s.Name)
	if err != nil || c.ID != s.ID || !c.Running() {
		return nil // it has ended, and systemd knows more
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return healthcheck.Await(a.dir, c, os.Getenv("NOTIFY_SOCKET"), self)
}

// healthOf is docker's State.Health; nil where nothing is checked.
func healthOf(dir *runtime.Dir, c *runtime.Container) any {
	if !c.Health.Exists() || !c.Running() {
		return nil
	}
	h := healthcheck.Of(dir, c)
	log := []object{}
	for _, r := range h.Log {
		log = append(log, object{{"Start", moment(r.Start)}, {"End", moment(r.End)}, {"ExitCode", r.Exit}, {"Output", r.Output}})
	}
	return object{{"Status", h.Status}, {"FailingStreak", h.Streak}, {"Log", log}}
}

// healthcheckOf is docker's Config.Healthcheck.
func healthcheckOf(c health.Check) any {
	if !c.Exists() {
		return nil
	}
	return object{
		{"Test", c.Test}, {"Interval", max(c.Interval, 0)}, {"Timeout", c.Timeout},
		{"StartPeriod", c.StartPeriod}, {"StartInterval", c.StartInterval}, {"Retries", c.Retries},
	}
}

// noCheck is what docker calls the health of a container without a check.
const noCheck = "none"

// healthStatus is a container's health in one word.
func (a *app) healthStatus(c *runtime.Container) string {
	if !c.Health.Exists() || !c.Running() {
		return noCheck
	}
	return string(healthcheck.Of(a.dir, c).Status)
}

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
	goruntime.GOMAXPROCS(1) // checks mostly wait, and further threads would spin for each
	probes := prober.New(prober.Config{Dir: orders.SystemDir, Containers: a.dir, Manager: prober.Systemd{}, Log: log})
	if os.Getenv("NSRUN_DIR") == "" { // a directory for trying things has no units
		go probes.Run(ctx)
	}
	healthd.New(healthd.Config{Dir: a.dir, Nsrun: self, Log: log, TryProbe: probes.Try}).Run(ctx)
	return nil
}

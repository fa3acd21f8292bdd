package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/clusterd/clusterd/agent/healthcheck"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/health"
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
			return usageError{errors.New("--no-healthcheck: does not go with --health-cmd; leave one of the two out")}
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
		fmt.Fprintf(a.stderr, "%s: run %s: warning: nobody runs its health check: %v\n", a.name, s.Name, err)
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

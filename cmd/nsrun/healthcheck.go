package main

import (
	"github.com/clusterd/clusterd/agent/healthcheck"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/health"
)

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

package sim

import (
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/trial"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// webServer in a text says that its program has a route, and a health check with docker's default settings.
// A time follows each of the other words.
const (
	webServer = "httpd"
	hangs     = "hangs-after-"
	sickens   = "sickens-after-"
	closes    = "closes-after-" // its port; the health check does not notice
	stumbles  = "stumbles-after-"
	warmsUp   = "warms-up-for-"
)

var dockerDefaults health.Check

// timeAfter returns the time that follows a word in a text.
func timeAfter(text, word string) (time.Duration, bool) {
	_, rest, _ := strings.Cut(text, word)
	value, _, _ := strings.Cut(rest, " ")
	d, err := time.ParseDuration(value)
	return d, err == nil
}

func (r *running) isPast(word string) bool {
	d, has := timeAfter(r.file, word)
	return has && time.Since(r.since) >= d
}

// answers is what a visitor of a web server sees.
func (r *running) answers() bool {
	return !r.isPast(hangs) && !r.isPast(sickens) && !r.isPast(closes)
}

// probe returns the result of a check that begins now.
func (r *running) probe() health.Result {
	result := health.Result{Start: time.Now(), End: time.Now().Add(20 * time.Millisecond)}
	switch {
	case r.isPast(hangs):
		_, limit := dockerDefaults.Command(health.State{})
		return health.Result{Start: result.Start, End: result.Start.Add(limit), Exit: health.TimedOut, Output: "too slow"}
	case r.isPast(sickens), strings.Contains(r.file, warmsUp) && !r.isPast(warmsUp):
		result.Exit = 1
	case r.isPast(stumbles) && !r.hasStumbled:
		r.hasStumbled = true
		result.Exit = 1
	}
	return result
}

// checkRegularly follows nsrun's schedule. in calls a function later, if the run still lasts.
func (s *systemd) checkRegularly(r *running, state health.State, in func(time.Duration, func())) {
	r.health = string(state.Status)
	hook.Signal(s.checked)
	in(time.Until(dockerDefaults.Due(state, r.since)), func() {
		result := r.probe()
		next, _ := dockerDefaults.Next(state, result, r.since)
		in(time.Until(result.End), func() { s.checkRegularly(r, next, in) })
	})
}

func (s *systemd) trialHooks(env hook.Env) hook.List {
	listens := func(u unit.Name) bool { return !s.runOf(u).isPast(closes) }
	return hook.List{webPorts{systemd: s}, trial.New(env, trial.Checks{
		Health: s.checkExtra, Listens: listens,
		Routes: s.askIngress, HasIngress: func() bool { return s.project.ingress.Load() != nil },
	})}
}

// runOf returns a copy of a unit's run.
func (s *systemd) runOf(u unit.Name) *running {
	s.mu.Lock()
	defer s.mu.Unlock()
	var r running
	if s.runs[u] != nil {
		r = *s.runs[u]
	}
	return &r
}

func (s *systemd) checkExtra(ctx context.Context, u unit.Name) (extra.Result, error) {
	result := health.Result{Exit: 1}
	s.mu.Lock()
	if r := s.runs[u]; r != nil && r.active == "active" {
		result = r.probe()
		s.project.extraChecks.Add(1)
	}
	s.mu.Unlock()
	backoff.Sleep(ctx, time.Until(result.End))
	why := health.State{Log: []health.Result{result}}.Why()
	return extra.Result{Failure: why, GracePeriod: dockerDefaults.GracePeriod(0)}, nil
}

// webPorts reports that web servers listen.
type webPorts struct {
	hook.Nop
	systemd *systemd
}

func (p webPorts) Expose(u unit.Name, _ hook.Run) (hook.Route, bool) {
	file := p.systemd.runOf(u).file
	isRouted := strings.Contains(file, webServer) || strings.Contains(file, uncheckedSite)
	return hook.Route{Backend: &registry.Backend{Port: 80}}, isRouted
}

func (webPorts) Ended(unit.Name)                  {}
func (webPorts) Drain(context.Context, unit.Name) {}

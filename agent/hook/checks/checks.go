// Package checks is the hook for units with HealthCheck=.
//
// It orders the checks of each run from nsrun-health.service, and adds their result to the unit's report, where it
// counts like the health of a container. A run keeps the check that it began with, since the next file may be
// written before the run ends.
package checks

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/healthwatch"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/orders"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Hook orders checks. Make it with New.
type Hook struct {
	hook.Nop
	env     hook.Env
	dir     orders.Dir
	install func() error

	mu    sync.Mutex
	files map[unit.Name]orders.Order // what the next run gets, of the units with the key
	runs  map[unit.Name]run
}

// run is the latest run of a unit that had the key at some time.
type run struct {
	pid       int
	isChecked bool
}

var (
	_ hook.Checker  = (*Hook)(nil)
	_ hook.Reporter = (*Hook)(nil)
)

// New returns the hook. install starts the service that runs the checks, unless it runs.
func New(env hook.Env, dir orders.Dir, install func() error) *Hook {
	return &Hook{env: env, dir: dir, install: install, files: map[unit.Name]orders.Order{}, runs: map[unit.Name]run{}}
}

// Adopt notes the units that an earlier clusterd has left.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	for u := range units {
		h.note(u)
		if order, err := h.dir.Order(string(u.Name)); err == nil {
			h.mu.Lock()
			h.runs[u.Name] = run{order.PID, true}
			h.mu.Unlock()
		}
	}
}

// ReportFirst does nothing: health is a part of the units' reports.
func (*Hook) ReportFirst(context.Context) {}

// ReportAgain does nothing either.
func (*Hook) ReportAgain() {}

// Notify follows the units that come and go.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	switch e {
	case hook.Writing, hook.Starting:
		if h.note(u) {
			return h.install()
		}
	case hook.Gone:
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.files, u.Name)
		h.forget(u.Name)
	}
	return nil
}

// note reports whether a unit's file has the key.
func (h *Hook) note(u hook.Unit) (hasCheck bool) {
	if u.File == nil {
		return false
	}
	order, hasCheck := orderOf(u, h.env.IsNsrun)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.files, u.Name)
	if hasCheck {
		h.files[u.Name] = order
	}
	return hasCheck
}

func orderOf(u hook.Unit, isNsrun func(string) bool) (order orders.Order, hasCheck bool) {
	o, _ := u.File.Options(u.Name) // a file with a wrong option is never run
	order.Probe, hasCheck = o.HealthCheck()
	if !hasCheck {
		return order, false
	}
	if u.MayHaveData() { // a restart must not interrupt a migration
		order.Probe.StartPeriod = cmp.Or(order.Probe.StartPeriod, hook.MigrationMax)
	}
	rules := o.Routing().Rules
	hasName := func(r route.Rule) bool { return r.Forwards() && !r.Host.IsWildcard() && !r.Host.IsTCP() }
	if i := slices.IndexFunc(rules, hasName); i >= 0 && order.Probe.Path != "" { // many programs refuse other names
		order.Probe.Host = cmp.Or(order.Probe.Host, string(rules[i].Host))
	}
	user, _ := u.File.Last("Service", "User")
	runsContainer := slices.ContainsFunc(u.File.Values("Service", "ExecStart"), func(command unit.Value) bool {
		_, verb, _ := hook.NsrunVerb(command.Text, isNsrun)
		return verb == "run"
	})
	order.IsContainer = runsContainer && slices.Contains([]string{"", "root", "0"}, user.Text)
	return order, true
}

// forget needs the lock.
func (h *Hook) forget(u unit.Name) {
	if h.runs[u].isChecked {
		if err := h.dir.Remove(string(u)); err != nil {
			h.env.Log.Warn("health check not ended", "unit", u, "error", err)
		}
	}
	delete(h.runs, u)
}

// AddHealth orders the checks of a new run, and adds their result.
func (h *Hook) AddHealth(u unit.Name, o *registry.Observed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	order, hasCheck := h.files[u]
	known := h.runs[u]
	isUp := o.Active == "active" || o.Active == "reloading" || o.Active == "refreshing"
	isStarting := o.Active == "activating" && o.Sub != "auto-restart"
	isSameRun := known.pid != 0 && known.pid == int(o.MainPid)
	switch {
	case isSameRun:
	case !hasCheck && isUp:
		h.forget(u)
		h.runs[u] = run{pid: int(o.MainPid)}
		return
	case !hasCheck || !isUp && !isStarting:
		return
	case !isUp:
		keepWorse(o, health.Starting, "")
		return
	case o.MainPid == 0:
		keepWorse(o, health.Unhealthy, "HealthCheck= needs the unit's main process, which systemd does not know; set PIDFile=")
		return
	default:
		order.PID = int(o.MainPid)
		if err := h.dir.SetOrder(string(u), order); err != nil {
			keepWorse(o, health.Unhealthy, "its health check can't be ordered: "+err.Error())
			return
		}
		known = run{order.PID, true}
		h.runs[u] = known
	}
	if !known.isChecked {
		return
	}
	if r, err := h.dir.Result(string(u)); err == nil && r.PID == known.pid {
		keepWorse(o, r.Status, r.Why)
	} else {
		keepWorse(o, health.Starting, "")
	}
}

// keepWorse reports a result, unless that of the container's own check is worse.
func keepWorse(o *registry.Observed, status health.Status, why string) {
	order := []string{"", string(health.Healthy), string(health.Starting), string(health.Unhealthy)}
	if slices.Index(order, string(status)) > slices.Index(order, o.Health) {
		o.Health = string(status)
		o.HealthReason = why
	}
}

// Run reports the units whose results change, until ctx ends.
func (h *Hook) Run(ctx context.Context) {
	healthwatch.Names(ctx, h.dir.Results(), h.env.Log, func(name string) { h.env.Units.Report(ctx, unit.Name(name)) })
}

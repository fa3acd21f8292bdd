package prober

import (
	"context"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/healthcheck"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/orders"
	"github.com/clusterd/clusterd/unit/container/health"
)

const (
	// lookAgain is how often a unit without a process is looked for. Usually a new order tells of its start.
	lookAgain = 5 * time.Second
	// batchEvery aligns the checks of healthy units. Waking up costs more than a check does.
	batchEvery = time.Second
	// quietStart is how long the failures of a starting unit are not worth a report.
	quietStart = 10 * time.Second
)

// checked is a unit with an order.
type checked struct {
	Config
	unit        string
	probe       health.Probe
	rule        health.Check
	isContainer bool
	stop        context.CancelFunc
	hint        atomic.Int64 // the main process of the latest order
	news        chan struct{}

	mu       sync.Mutex // held during each check: two at once may fail each other
	process  *process   // nil: the unit has none
	state    health.State
	reported orders.Result
	// restartedFor is why this run was started, until it passes. It stays unhealthy meanwhile, or a unit that
	// never works would look as if it were starting most of the time.
	restartedFor string
	restartsFor  string // the same for the next run
}

func newChecked(c Config, unit string, order orders.Order, stop context.CancelFunc) *checked {
	u := &checked{
		Config: c, unit: unit, probe: order.Probe, rule: order.Probe.Check(), isContainer: order.IsContainer,
		stop: stop, news: make(chan struct{}, 1),
	}
	u.hint.Store(int64(order.PID))
	u.reported, _ = c.Dir.Result(unit) // without one, the run is new
	return u
}

func (c *checked) wake() {
	select {
	case c.news <- struct{}{}:
	default:
	}
}

// follow checks the unit's runs until ctx ends.
func (c *checked) follow(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			c.mu.Lock()
			defer c.mu.Unlock()
			c.process.close()
			c.process = nil
			return
		case <-c.news:
		case <-timer.C:
		}
		timer.Reset(time.Until(c.step(ctx)))
	}
}

// step runs the check if it is due, and returns when to look again.
func (c *checked) step(ctx context.Context) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.findRun() {
		return time.Now().Add(lookAgain)
	}
	if due := c.due(); time.Now().Before(due) {
		return due
	}
	result := c.run()
	switch {
	case ctx.Err() != nil, result.Exit != 0 && c.process.hasEnded():
		return time.Now()
	case result.Exit != 0 && c.Manager.IsFrozen(c.unit, c.process.PID): // it could not be restarted
		return time.Now().Add(c.rule.Interval)
	}
	wasUnhealthy := c.state.Status == health.Unhealthy
	var act string
	c.state, act = c.rule.Next(c.state, result, c.startFor(result))
	restarts := act != "" && wasUnhealthy && c.restartsFor == ""
	if result.Exit == 0 {
		c.restartedFor = ""
		c.restartsFor = ""
	}
	c.report(restarts)
	if restarts {
		c.restart()
	}
	return c.due()
}

// startFor returns the beginning of the start period. No wait brings a program that is missing.
func (c *checked) startFor(r health.Result) time.Time {
	if c.lacksProgram(r) {
		return c.process.seen.Add(-c.rule.StartPeriod)
	}
	return c.process.seen
}

func (c *checked) lacksProgram(r health.Result) bool {
	hasFailed := r.Exit != 0 && len(c.probe.Command) > 0
	return hasFailed && strings.Contains(r.Output, c.probe.Command[0]+": "+syscall.ENOENT.Error())
}

// findRun reports whether the unit has a process. A new one is starting, unless an earlier prober knows more.
func (c *checked) findRun() bool {
	hint := int(c.hint.Swap(0))
	isSame := c.process != nil && (hint == 0 || hint == c.process.PID)
	if isSame && !c.process.hasEnded() {
		return true
	}
	pid := c.Manager.MainPID(c.unit, hint)
	if c.process != nil && c.process.PID == pid && !c.process.hasEnded() {
		return true
	}
	c.process.close()
	c.process = openProcess(pid)
	if c.process == nil {
		return false
	}
	c.state = c.rule.First()
	c.restartedFor = c.restartsFor
	c.restartsFor = ""
	switch {
	case c.reported.PID != pid:
		c.report(false)
	case c.reported.Status == health.Unhealthy:
		c.restartedFor = c.reported.Why
	default:
		c.state.Status = c.reported.Status
	}
	return true
}

func (c *checked) due() time.Time {
	if len(c.state.Log) == 0 && c.state.Status == health.Healthy {
		return c.process.seen
	}
	due := c.rule.Due(c.state, c.process.seen)
	if c.state.Status == health.Healthy && c.rule.Interval >= 4*batchEvery {
		return due.Add(-time.Duration(due.UnixNano()) % batchEvery)
	}
	return due
}

// report writes the unit's health if that has changed. The reason is that of the check which changed it.
func (c *checked) report(restarts bool) {
	is := orders.Result{PID: c.process.PID, Status: c.state.Status}
	switch {
	case is.Status == health.Unhealthy:
		is.Why = c.state.Why()
	case c.restartedFor != "":
		is.Status = health.Unhealthy
		is.Why = c.restartedFor
	case is.Status == health.Starting && time.Since(c.process.seen) > quietStart:
		is.Why = c.state.Why()
	}
	hasNewReason := c.reported.Why == "" && is.Why != ""
	isNews := is.PID != c.reported.PID || is.Status != c.reported.Status || hasNewReason
	if isNews {
		if err := c.Dir.SetResult(c.unit, is); err != nil {
			c.Log.Warn("health not saved", "unit", c.unit, "error", err)
			return
		}
		c.reported = is
	}
	change := healthcheck.Change{Name: c.unit, Unit: c.unit, PID: is.PID, Status: c.state.Status, Why: c.state.Why()}
	if restarts {
		change.Act = health.Restart
	}
	if restarts || isNews && c.state.Status != health.Starting {
		_ = change.Log() // a machine without a journal has the result
	}
}

func (c *checked) restart() {
	if err := c.Manager.Restart(c.unit); err != nil {
		c.Log.Warn("unhealthy unit not restarted", "unit", c.unit, "error", err)
		return
	}
	c.restartsFor = c.state.Why()
}

// run is one check. The lock is held.
func (c *checked) run() health.Result {
	r := health.Result{Start: time.Now()}
	if len(c.probe.Command) > 0 {
		r.Exit, r.Output = c.runCommand()
	} else if err := c.call(); err != nil {
		r.Exit = health.NoExitCode
		r.Output = err.Error()
	}
	if c.lacksProgram(r) {
		r.Output = c.probe.Command[0] + ": " + syscall.ENOENT.Error() + "; to request a path, write http://:PORT/PATH"
	}
	r.End = time.Now()
	return r
}

func (c *checked) try() extra.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.findRun() {
		return extra.Result{Failure: "it has no main process"}
	}
	age := time.Since(c.process.seen)
	if c.state.Status != health.Starting { // its start period is over
		age = math.MaxInt64
	}
	why := health.State{Log: []health.Result{c.run()}}.Why()
	return extra.Result{Failure: why, GracePeriod: c.rule.GracePeriod(age), Retries: c.rule.Retries}
}

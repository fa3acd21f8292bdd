package reach

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// settle lets a reload end, and nsrun-firewall.service restore our rules.
	settle = 3 * time.Second
	// spacing is the pause after a measurement: programs such as fail2ban change rules all day.
	spacing = 5 * time.Second
	// lateListener is when a hint is followed up: a service listens some time after its start.
	lateListener = 10 * time.Second
	// Faults are tried again, since the fix may be outside of the machine. So are untried paths.
	retryMin, faultRetryMax, untriedRetryMax = 15 * time.Second, time.Minute, time.Hour
)

// subject is what a Monitor measures.
type subject interface {
	// Watch calls changed when a firewall changes, and hint when the Shape may have, until ctx ends.
	Watch(ctx context.Context, changed, hint func())
	// Shape describes what a measurement depends on, other than firewalls.
	Shape() string
	// Try measures once. Different rounds ask different machines, if there are several.
	Try(ctx context.Context, round int) (reach.Report, error)
}

// Monitor measures a machine's paths when they may have changed. Use [NewMonitor].
type Monitor struct {
	// Measured gets the report of each measurement. It may be nil, and must be set before Run.
	Measured func(reach.Report)

	subject         subject
	publish         func([]api.PathFault)
	log             *slog.Logger
	changed, hinted chan struct{}

	turn      chan struct{} // held during a measurement; it guards the fields below
	faults    []api.PathFault
	undecided bool          // the last measurement left paths untried
	pause     time.Duration // before the next retry
	retry     *time.Timer
}

// NewMonitor returns a monitor that calls publish whenever the faults change. It begins with known.
func NewMonitor(s subject, known []api.PathFault, publish func([]api.PathFault), log *slog.Logger) *Monitor {
	return &Monitor{
		subject: s, faults: known, publish: publish, log: log, retry: time.NewTimer(0),
		changed: make(chan struct{}, 1), hinted: make(chan struct{}, 1), turn: make(chan struct{}, 1),
	}
}

// Hint says that the machine's ports or peers may have changed. It doesn't block.
func (m *Monitor) Hint() { hook.Signal(m.hinted) }

// Run measures until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	if !backoff.Sleep(ctx, settle) { // the boot and the units come first
		return
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { m.subject.Watch(ctx, func() { hook.Signal(m.changed) }, m.Hint) })
	var followUp <-chan time.Time
	for measured := ""; ; {
		due := false
		select {
		case <-ctx.Done():
		case <-m.changed:
			due = true
		case <-m.retry.C:
			due = true
		case <-m.hinted:
			followUp = time.After(lateListener)
		case <-followUp:
		}
		if !backoff.Sleep(ctx, settle) {
			return
		}
		select {
		case <-m.changed:
			due = true
		default:
		}
		if shape := m.subject.Shape(); due || shape != measured {
			measured = shape
			if _, err := m.Measure(ctx); err != nil && ctx.Err() == nil {
				m.log.Warn("network paths not measured", "error", err)
			}
			backoff.Sleep(ctx, spacing)
		}
	}
}

// Measure measures now, and publishes the faults.
func (m *Monitor) Measure(ctx context.Context) (reach.Report, error) {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return reach.Report{}, ctx.Err()
	}
	report, err := m.confirmed(ctx)
	if ctx.Err() != nil {
		return reach.Report{}, ctx.Err()
	}
	if err == nil && m.Measured != nil {
		m.Measured(report)
	}
	undecided := err != nil || len(report.Untried) > 0
	// One measurement without a result ends no fault. Two do, or a fault could outlast its fix.
	if keep := undecided && !m.undecided && len(report.Faults) < len(m.faults); !keep {
		m.setFaults(report.Faults)
	}
	m.undecided = undecided
	m.scheduleRetry()
	return report, err
}

// confirmed reports a new fault only if a second round finds it, too.
func (m *Monitor) confirmed(ctx context.Context) (reach.Report, error) {
	first, err := m.subject.Try(ctx, 0)
	isNew := func(f api.PathFault) bool { return !slices.Contains(m.faults, f) }
	if err != nil || !slices.ContainsFunc(first.Faults, isNew) {
		return first, err
	}
	second, err := m.subject.Try(ctx, 1)
	var both []api.PathFault
	for _, f := range second.Faults {
		if slices.Contains(first.Faults, f) {
			both = append(both, f)
		} else {
			second.Untried = append(second.Untried, "in one of two tries, "+f.What)
		}
	}
	second.Faults = both
	return second, err
}

func (m *Monitor) setFaults(faults []api.PathFault) {
	if slices.Equal(faults, m.faults) {
		return
	}
	for _, f := range faults {
		m.log.Warn("a network path is closed", "problem", f.What, "fix", f.Fix)
	}
	if len(faults) == 0 {
		m.log.Info("no network path is known to be closed any more")
	}
	m.faults, m.pause = faults, 0
	m.publish(faults)
}

func (m *Monitor) scheduleRetry() {
	longest := untriedRetryMax
	if len(m.faults) > 0 {
		longest = faultRetryMax
	} else if !m.undecided {
		m.pause = 0
		m.retry.Stop()
		return
	}
	m.pause = backoff.Double(m.pause, retryMin, longest)
	m.retry.Reset(m.pause)
}

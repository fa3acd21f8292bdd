package failures

import (
	"context"
	"log/slog"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// readPauseMin bounds the cost of a service that restarts many times a second.
	readPauseMin = 2 * time.Second
	// readPauseMax finds a change whose signal was lost with the connection to systemd.
	readPauseMax = 5 * time.Minute
)

// Manager is what [Watch] needs of systemd.
type Manager interface {
	// Services returns the statuses of those units that systemd has.
	Services(ctx context.Context, units []unit.Name) (map[unit.Name]Status, error)
	// ServicesChanged is signalled when one of the units of the last call of Services has changed.
	ServicesChanged() <-chan struct{}
}

// Watch calls report whenever other units have failed than before, until ctx ends.
func Watch(ctx context.Context, m Manager, units []unit.Name, log *slog.Logger, report func(registry.FailedServices)) {
	var tracker Tracker
	var reported string
	for {
		pause := readPauseMax
		statuses, err := m.Services(ctx, units)
		if err != nil {
			log.Debug("per-machine services not read", "error", err)
			pause = readPauseMin
		} else if failed := tracker.Note(statuses, time.Now()); failed.String() != reported {
			reported = failed.String()
			log.Info("failed per-machine services changed", "services", reported)
			report(failed)
		}
		if reported != "" { // the end of a loop has no signal
			pause = readPauseMin
		}
		if !backoff.Sleep(ctx, readPauseMin) {
			return
		}
		select {
		case <-m.ServicesChanged():
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

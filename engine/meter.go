package engine

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Meter is told what an engine does while it leads; see package metrics.
type Meter interface {
	Leading(bool)
	Waiting(units, rollouts int)
	Decided(took time.Duration)
	Restarted(times uint64)
	Happened(event string)
}

type unmetered struct{}

func (unmetered) Leading(bool)          {}
func (unmetered) Waiting(int, int)      {}
func (unmetered) Decided(time.Duration) {}
func (unmetered) Restarted(uint64)      {}
func (unmetered) Happened(string)       {}

// counted counts the events among an engine's log entries, whether they are kept or not:
// so the figures are those of clusterctl events.
type counted struct {
	slog.Handler
	meter Meter
}

func (c counted) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || c.Handler.Enabled(ctx, level)
}

func (c counted) Handle(ctx context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == registry.EventKey && slices.Contains(registry.Events(), a.Value.String()) {
			c.meter.Happened(a.Value.String())
		}
		return a.Key != registry.EventKey
	})
	if !c.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return c.Handler.Handle(ctx, r)
}

func (c counted) WithAttrs(attrs []slog.Attr) slog.Handler {
	return counted{c.Handler.WithAttrs(attrs), c.meter}
}

func (c counted) WithGroup(name string) slog.Handler {
	return counted{c.Handler.WithGroup(name), c.meter}
}

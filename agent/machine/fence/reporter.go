package fence

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	reportsWaitingMax = 64
	// reportTries last for about half an hour.
	reportTries = 64
)

// Reporter tells the cluster of this machine's fences. Make it with NewReporter.
type Reporter struct {
	send    func(context.Context, calls.Fence) error
	waiting chan calls.Fence
	log     *slog.Logger
}

// NewReporter returns a Reporter whose send makes [calls.ReportFenceCall].
func NewReporter(send func(context.Context, calls.Fence) error, log *slog.Logger) *Reporter {
	return &Reporter{send, make(chan calls.Fence, reportsWaitingMax), log}
}

// Report logs a fence on this machine, and queues it for the cluster. It does not block.
func (r *Reporter) Report(f calls.Fence) {
	for units := range slices.Chunk(f.Units, calls.FencedUnitsMax) {
		f.Units = units
		r.log.Warn("units were fenced", "units", units, "reason", f.Reason())
		select {
		case r.waiting <- f:
		default:
			r.log.Warn("a fence is missing from the cluster's events", "error", "too many reports are waiting")
		}
	}
}

// Run sends the reports until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case f := <-r.waiting:
			if err := r.deliver(ctx, f); err != nil {
				r.log.Warn("a fence is missing from the cluster's events", "error", err)
			}
		}
	}
}

func (r *Reporter) deliver(ctx context.Context, f calls.Fence) (err error) {
	var pause time.Duration
	for range reportTries {
		pause = backoff.Double(pause, time.Second, 30*time.Second)
		if err = r.send(ctx, f); err == nil || !backoff.Sleep(ctx, pause) {
			break
		}
	}
	return err
}

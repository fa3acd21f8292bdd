package containers

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// sweepInterval is the time between two looks for abandoned layers.
const sweepInterval = 5 * time.Minute

// Run removes the layers of units that have left while the machine was down. A unit must be absent
// at two looks in a row: one that has waited for this machine is assigned only after its return.
func (h *Hook) Run(ctx context.Context) {
	var wasAbsent map[unit.Name]bool
	for backoff.Sleep(ctx, sweepInterval) {
		absent := map[unit.Name]bool{}
		h.removeLayers(ctx, func(u unit.Name) bool {
			absent[u] = h.isAbsent(ctx, u)
			return absent[u] && wasAbsent[u]
		})
		wasAbsent = absent
	}
}

// isAbsent says whether a unit is known to be neither on this machine nor assigned to it.
func (h *Hook) isAbsent(ctx context.Context, u unit.Name) bool {
	if s, err := h.dir.Settings(string(u)); err != nil || s.Version != "" || h.env.Epoch() == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	assigned, err := h.env.Store.Range(ctx, registry.Single(registry.AssignmentKey(h.env.Machine, u)))
	return err == nil && len(assigned.Records) == 0
}

// removeLayers only logs a failure, which must not hold up a move. Run tries again.
func (h *Hook) removeLayers(ctx context.Context, hasLeft func(unit.Name) bool) {
	owners, err := h.Layers.Units()
	if err != nil {
		h.env.Log.Warn("files of former containers not listed", "error", err)
	}
	for _, owner := range owners {
		if !hasLeft(unit.Name(owner)) {
			continue
		}
		if err := h.RemoveLayer(ctx, unit.Name(owner)); err != nil {
			h.env.Log.Warn("files of a former container not removed", "unit", owner, "error", err)
		}
	}
}

// RemoveWith returns a [Config.RemoveLayer] that runs nsrun outside of clusterd's sandbox.
func RemoveWith(nsrun string) func(context.Context, unit.Name) error {
	return func(ctx context.Context, u unit.Name) error {
		service := tools.Service{Prefix: "clusterd-image-", Description: "Removal of the files of " + string(u)}
		cmd := service.Command(ctx, nsrun, "remove-kept", string(u))
		cmd.WaitDelay = time.Second
		if said, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, bytes.TrimSpace(said))
		}
		return nil
	}
}

package address

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// All units of a machine that shuts down wait for its addresses, so these times are short.
const (
	stopGrace  = 2 * time.Second // for the units to stop by themselves
	releaseMax = 5 * time.Second // for systemd to clean up after the holders
)

var _ hook.Releaser = (*Hook)(nil)

// Release returns when the machine has no floating address. It takes them from units that are slow to stop.
func (h *Hook) Release(ctx context.Context) error {
	h.mu.Lock()
	unused := len(h.given) == 0
	h.mu.Unlock()
	if unused {
		return nil
	}
	grace, cancel := context.WithTimeout(ctx, stopGrace)
	defer cancel()
	if h.awaitNone(grace) == nil {
		return nil
	}
	ctx, cancel = context.WithTimeout(ctx, releaseMax)
	defer cancel()
	killed := h.kill(ctx) // it also fails for a holder that has just ended
	if err := h.awaitNone(ctx); err != nil {
		return errors.Join(err, killed)
	}
	return nil
}

func (h *Hook) awaitNone(ctx context.Context) error {
	for {
		_, floats, err := h.list()
		if err != nil || len(floats) == 0 {
			return err
		}
		if !backoff.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("give up %s: the machine still has it", floats[0].Prefix.Addr())
		}
	}
}

// killHolders makes their ExecStopPost= remove the addresses. A stop would wait for the units, and
// in a shutdown systemd restarts nothing.
func killHolders(ctx context.Context) error {
	var said strings.Builder
	if _, err := tools.Run(ctx, &said, "systemctl", "kill", "--kill-who=main", "--signal=KILL", "nsrun-address@*.service"); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(said.String()))
	}
	return nil
}

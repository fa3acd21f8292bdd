package fence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// Evict takes permissions back while the machine keeps its lease. It also fails each [Switch.Allow]
// that has asked the registry before.
func (s *Switch) Evict(units []unit.Name) (err error) {
	s.mu.Lock()
	s.evictions++
	s.mu.Unlock()
	for _, u := range units {
		err = errors.Join(err, s.Forbid(u))
	}
	return err
}

// haltMax is how long Halt waits for a busy systemd. Unlike the freezer, it has no other deadline to keep.
const haltMax = 10 * time.Second

// Halt kills units, and keeps systemd from restarting them. It does not wait for their processes: one
// that hangs in the kernel finishes that system call at most.
func Halt(ctx context.Context, units []unit.Name) error {
	_, err := KillNow(ctx, units...)
	ctx, cancel := context.WithTimeout(ctx, haltMax)
	defer cancel()
	_, refused := runSystemctl(ctx, "stop", units)
	if !isQueued(refused) {
		return errors.Join(err, fmt.Errorf("systemctl stop: %w", refused))
	}
	_, again := KillNow(ctx, units...) // systemd may have restarted a unit in between
	return errors.Join(err, again)
}

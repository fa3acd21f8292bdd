package fence

import (
	"context"
	"errors"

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

// Halt kills units, and keeps systemd from restarting them. It does not wait for their processes: one
// that hangs in the kernel finishes that system call at most.
func Halt(ctx context.Context, units []unit.Name) error {
	stopped, err := cgroups{}.End(ctx, units)
	if err == nil && !stopped {
		return errors.New("systemd has not answered in time")
	}
	return err
}

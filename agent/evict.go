package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterd/clusterd/unit"
)

// evict is [hook.Env.Evict]. The units are planned again, so they start once their hooks admit them.
func (h hookAgent) evict(ctx context.Context, units []unit.Name) error {
	a := h.a
	if a.Fence == nil || a.Halt == nil {
		return errors.New("this machine can't kill units")
	}
	if err := a.Fence.Evict(units); err != nil {
		return err
	}
	err := a.Halt(ctx, units)
	for _, u := range units { // also after an error, since some may have been killed
		err = errors.Join(err, a.ledger.reopen(u))
	}
	a.post(ctx, func() { a.replan(units) })
	if err != nil {
		return fmt.Errorf("end %v: %w", units, err)
	}
	return nil
}

package confirmwait

import (
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

var (
	errNoDataset = errors.New("the route's application has no replicated volume")
	errUniting   = errors.New("the volumes of the route's application are not replicated together yet")
)

// confirmingRoute is a route with confirm=, as the last table has it.
type confirmingRoute struct {
	datasets []ingress.Dataset
	always   bool

	obstacle     error // why the table alone rules out a confirmation
	blockedSince time.Time
}

func newConfirmingRoute(from ingress.Route, before confirmingRoute) confirmingRoute {
	r := confirmingRoute{datasets: from.Datasets, obstacle: obstacleOf(from)}
	r.always = from.ConfirmAlways && !from.GoesAlone
	r.blockedSince = time.Now()
	if before.obstacle != nil {
		r.blockedSince = before.blockedSince
	}
	return r
}

func obstacleOf(r ingress.Route) error {
	if len(r.Datasets) == 0 {
		return errNoDataset
	}
	for _, d := range r.Datasets {
		if !d.IsReady() {
			return notReady(d)
		}
	}
	if r.Uniting {
		return errUniting
	}
	return nil
}

// refusal returns why no request may be forwarded, whatever the primaries say.
func (r confirmingRoute) refusal() error {
	if r.obstacle != nil && r.always && time.Since(r.blockedSince) >= longPause {
		return fmt.Errorf("%w: %v", ErrLongPause, r.obstacle)
	}
	return r.obstacle
}

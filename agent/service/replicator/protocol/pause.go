package protocol

import (
	"errors"
	"slices"
)

// The reasons for which confirm=always takes no writes.
var (
	ErrNoStandby = errors.New("no working standby has a complete copy")
	ErrUnproven  = errors.New("the primary has not been compared with a standby since its reboot")
	ErrBurst     = errors.New("a burst of writes is still on its way to the standby")
)

// Pause says why a write that began now would probably not reach a standby in time; nil: it would.
// The ingress then does not forward the request, so its caller knows that nothing was stored.
func (c *Confirmations) Pause(standbys map[string]Progress) error {
	working := c.working(standbys)
	switch {
	case c.unproven:
		return ErrUnproven
	case len(working) == 0:
		return ErrNoStandby
	case !slices.ContainsFunc(working, func(id string) bool { return standbys[id].BusyFor < keepsUp }):
		return ErrBurst
	}
	return nil
}

// promotable returns the standbys that the registry lists, and that the primary has not excused.
func (c *Confirmations) promotable() []string { return among(c.roster.listed, c.recorded) }

func (c *Confirmations) working(standbys map[string]Progress) []string {
	return slices.DeleteFunc(c.promotable(), func(id string) bool { return standbys[id].IsFailing() })
}

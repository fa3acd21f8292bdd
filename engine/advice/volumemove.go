package advice

import (
	"context"
	"math"
	"slices"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry/api"
)

// ForeseeMove asks an engine where units would be after volumes have moved.
func ForeseeMove(ctx context.Context, eng *engine.Engine, m api.ForeseenMove) (api.Prospect, error) {
	if err := decides(eng, "check the move"); err != nil {
		return api.Prospect{}, err
	}
	var o placement.Outcome
	done := false
	err := eng.InspectClone(ctx, func(c *placement.Cluster) {
		o, done = c.SimulateUnless(moveVolumes(c, m), func(int) bool { return ctx.Err() != nil })
	})
	if err == nil && !done {
		err = ctx.Err()
	}
	return prospect(o), err
}

// moveVolumes moves the volumes in c for good, and returns what happens to their units.
func moveVolumes(c *placement.Cluster, m api.ForeseenMove) (s placement.Scenario) {
	concerned := slices.Concat(m.Stop, m.Move)
	for _, v := range m.Volumes {
		concerned = append(concerned, c.VolumeUsers(v.Name)...)
		c.DropVolume(v.Machine, v.Name)
		c.SetVolume(m.To, placement.Volume{Name: v.Name, Users: v.Units, Bytes: v.Bytes, Used: math.MaxInt64})
	}
	for i := 0; i < len(concerned); i++ { // with the units that they require, and the reverse
		for _, name := range c.Group(concerned[i]) {
			if !slices.Contains(concerned, name) {
				concerned = append(concerned, name)
			}
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(concerned))) {
		u := c.Unit(name)
		if slices.Contains(m.Stop, name) {
			u.Launched, u.Active = false, false
		}
		if slices.Contains(m.Move, name) {
			u.MoveTo = m.To
		}
		if u.Wanted {
			s.Add = append(s.Add, u)
		}
	}
	return s
}

package advice

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry/api"
)

// Foresee asks an engine what would come of a scenario. Without one there is no answer.
func Foresee(ctx context.Context, eng *engine.Engine, f api.Foreseen) (api.Prospect, error) {
	if err := decides(eng, "simulate"); err != nil {
		return api.Prospect{}, err
	}
	if f.Rebalance {
		moves, err := eng.Rebalance(ctx)
		return api.Prospect{Moves: prospect(placement.Outcome{Moves: moves}).Moves, Rebalanced: true}, err
	}
	would, err := prospective(ctx, eng, f.Add) // first, because the engine decides nothing while it is looked at
	if err != nil {
		return api.Prospect{}, err
	}
	var o placement.Outcome
	done := false
	simulate := func(tooMuch func(int) bool) func(*placement.Cluster) {
		return func(c *placement.Cluster) {
			s := scenario(c, f)
			s.More = func(yield func(placement.Unit) bool) {
				for i, add := range f.Add {
					if !yield(unitAs(c, add, *would[i])) {
						return
					}
				}
			}
			o, done = c.SimulateUnless(s, tooMuch)
		}
	}
	if len(f.Add)+len(f.Remove) <= heldUnits {
		err = eng.Inspect(ctx, func(c *placement.Cluster) {
			begun := time.Now()
			simulate(func(units int) bool { return units > heldUnits || time.Since(begun) > heldTime })(c)
		})
	}
	if err == nil && !done {
		err = eng.InspectClone(ctx, simulate(untilDone(ctx)))
	}
	if err == nil && !done {
		err = fmt.Errorf("simulate: %w", ctx.Err())
	}
	return prospect(o), err
}

// demandsBytesMax bounds the memory for what the units that a scenario adds ask of machines.
const demandsBytesMax = 256 << 20

// prospective returns the units that a scenario adds, without their names.
func prospective(ctx context.Context, eng *engine.Engine, adds []api.ForeseenUnit) ([]*placement.Unit, error) {
	var files engine.Forecaster
	if err := eng.Inspect(ctx, func(c *placement.Cluster) { files.Machines = c.MachineCount() }); err != nil {
		return nil, err
	}
	would := make([]*placement.Unit, len(adds))
	for i, add := range adds {
		var err error
		switch would[i], err = files.Unit(add.Name, add.File, add.Systemd); {
		case err != nil:
			return nil, &api.Problem{Status: http.StatusBadRequest, Exit: api.ExitUsage, Message: "simulate: " + err.Error(), Err: err}
		case files.Bytes > demandsBytesMax:
			return nil, api.BadRequest("simulate: the first %d of %d units already need %d MiB of memory; give fewer at once", i+1, len(adds), demandsBytesMax>>20)
		case ctx.Err() != nil:
			return nil, fmt.Errorf("simulate: %w", ctx.Err())
		}
	}
	return would, nil
}

// While the engine's own index is used it decides nothing. What concerns more units than
// heldUnits, or takes longer than heldTime, is left to a copy; what was tried by then is
// taken back, which takes about a third as long again.
const (
	heldUnits = 1000
	heldTime  = 10 * time.Millisecond
)

// unitAs is a unit as placement would know it. For a running unit, what is
// known stays the same, except for what its file says.
func unitAs(c *placement.Cluster, add api.ForeseenUnit, would placement.Unit) placement.Unit {
	would.Membership = membershipIn(add.Set, would)
	if is := c.Unit(add.Name); is.Wanted {
		is.Executable = would.Executable
		is.Membership = would.Membership
		is.Options, is.Needs, is.Ports, is.Requires, is.Volumes = would.Options, would.Needs, would.Ports, would.Requires, would.Volumes
		is.Devices, is.Unbounded, is.Systemd, is.Drawn, is.Launched = would.Devices, would.Unbounded, would.Systemd, false, true
		if add.Changed {
			is.Changed, is.Updating, is.Unfit = true, is.Active, nil
			is.Renewed = true
		}
		return is
	}
	would.Name = add.Name
	return would
}

// scenario says in placement's words how machines would differ from what they are.
func scenario(c *placement.Cluster, f api.Foreseen) placement.Scenario {
	s := placement.Scenario{Lose: f.Lose, Forget: f.RemoveMachines, Remove: f.Remove, Found: f.Found}
	for _, to := range f.Machines {
		is, ok := c.Machine(to.Machine)
		if !ok {
			continue
		}
		change := func(kind placement.ChangeKind, key, value string) {
			s.Change = append(s.Change, placement.Change{Kind: kind, Machine: to.Machine, Key: key, Value: value})
		}
		if is.Drained && !to.Drain {
			change(placement.EndDrain, "", "")
		}
		if is.Cordoned && !to.Cordon {
			change(placement.Uncordon, "", "")
		}
		if to.Cordon {
			s.Cordon = append(s.Cordon, to.Machine)
		}
		if to.Drain {
			s.Drain = append(s.Drain, to.Machine)
		}
		for _, key := range slices.Sorted(maps.Keys(is.Metadata)) {
			if _, stays := to.Metadata[key]; !stays {
				change(placement.RemoveMetadata, key, "")
			}
		}
		for _, key := range slices.Sorted(maps.Keys(to.Metadata)) {
			if value, has := is.Metadata[key]; !has || value != to.Metadata[key] {
				change(placement.SetMetadata, key, to.Metadata[key])
			}
		}
	}
	return s
}

func prospect(o placement.Outcome) api.Prospect {
	p := api.Prospect{Moves: slices.Grow([]api.Move(nil), len(o.Moves))}
	for _, m := range o.Moves {
		move := api.Move{Unit: m.Unit, From: m.From, To: m.To, Reason: m.Reason, Standby: m.Standby}
		move.SharedPort = m.SharedPort
		for _, d := range m.DataLeft {
			move.DataLeft = append(move.DataLeft, api.Directory(d))
		}
		p.Moves = append(p.Moves, move)
	}
	for _, q := range o.Quorums {
		p.Quorums = append(p.Quorums, describeQuorum(q))
	}
	for _, u := range o.Pending {
		deferred := api.WouldDefer{Unit: u.Unit, Before: u.Before, Text: u.Text, On: u.On}
		deferred.KeepsLast = slices.ContainsFunc(u.Refusals, func(r placement.Refusal) bool { return r.KeepsLast })
		p.Pending = append(p.Pending, deferred)
	}
	return p
}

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

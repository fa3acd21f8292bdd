package machinecmd

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// awaitVolumes returns once the drained machines have no copy of a volume with a standby, or these
// can't leave.
func (d *drain) awaitVolumes(ctx context.Context, client *api.Client) error {
	noticed := map[string]bool{}
	for lastMoving := time.Now(); ; {
		list, err := client.Volumes(ctx)
		if err != nil {
			return err
		}
		held, copies, moving := d.volumesLeft(list.Volumes)
		if len(moving) > 0 {
			lastMoving = time.Now()
		}
		for _, volume := range moving {
			if !noticed[volume] {
				noticed[volume] = true
				d.live.Clear()
				d.p.Note("waiting for another machine's copy of volume %s", volume)
			}
		}
		if time.Since(lastMoving) > stuckAfter {
			d.warnOfVolumes("no standby can take over volume ", held)
			d.warnOfVolumes("no machine can take over the standby copy of volume ", copies)
			return nil
		}
		if len(held)+len(copies) == 0 || !backoff.Sleep(ctx, stuckAfter/10) {
			return ctx.Err()
		}
	}
}

func (d *drain) warnOfVolumes(what string, names []string) {
	if len(names) > 0 {
		d.p.Warn(what + strings.Join(names, ", ") + "; see clusterctl volume problems")
	}
}

// volumesLeft names the volumes that the drained machines hold, those for which they stand by, and
// which of both are on their way.
func (d *drain) volumesLeft(volumes []api.Volume) (held, copies, moving []string) {
	isDrained := func(s api.Standby) bool { _, is := d.from[s.Machine]; return is }
	for _, v := range volumes {
		r := v.Replication
		if r == nil || r.Wanted < 2 {
			continue
		}
		var takesOver func(api.Standby) bool
		switch _, holds := d.from[v.Machine]; {
		case holds:
			held = append(held, v.Name)
			takesOver = func(s api.Standby) bool { return s.Machine == r.MovingTo }
		case slices.ContainsFunc(r.Standbys, isDrained):
			copies = append(copies, v.Name)
			isSent := v.MachineIs == api.StateAlive && r.Waits == ""
			takesOver = func(s api.Standby) bool { return isSent && !isDrained(s) && !s.InSync }
		default:
			continue
		}
		if slices.ContainsFunc(r.Standbys, func(s api.Standby) bool { return s.Problem == "" && takesOver(s) }) {
			moving = append(moving, v.Name)
		}
	}
	return held, copies, moving
}

// laggingCopy describes a standby that is not current, and is on a machine or is fed by it; empty: none is.
func laggingCopy(volumes []api.Volume, m api.Machine) string {
	for _, v := range volumes {
		if v.Replication == nil {
			continue
		}
		for _, s := range v.Replication.Standbys {
			concerned := m.ID == v.Machine || m.ID == s.Machine
			if concerned && (!s.InSync || s.Problem != "") {
				return "volume " + v.Name + " has no current copy on " + s.Hostname + ": " + cmp.Or(s.Problem, "it is catching up")
			}
		}
	}
	return ""
}

// aloneIn returns the volumes that have one copy left during a machine's reboot. Machine is that copy's.
func aloneIn(volumes []api.Volume, m api.Machine) (alone []api.Volume) {
	for _, v := range volumes {
		if v.Replication == nil || len(v.Replication.Standbys) != 1 {
			continue
		}
		if standby := v.Replication.Standbys[0].Machine; m.ID == standby {
			alone = append(alone, v)
		} else if m.ID == v.Machine {
			v.Machine = standby
			alone = append(alone, v)
		}
	}
	return alone
}

package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// askSpace makes the Room of a forecast. Each machine is asked once.
func (h Applier) askSpace(ctx context.Context, p *status.Snapshot) func(string) (space.DiskForecast, bool) {
	rooms := map[registry.MachineID]*space.DiskForecast{}
	return func(volume string) (space.DiskForecast, bool) {
		v, err := volumestatus.VolumesOf(p).FindVolume(volume, "", "")
		if err != nil {
			return space.DiskForecast{}, false
		}
		if _, asked := rooms[v.Machine]; !asked {
			rooms[v.Machine] = h.askForecast(ctx, p, v.Machine, nil).FreeSpace
		}
		if rooms[v.Machine] == nil {
			return space.DiskForecast{}, false
		}
		room := *rooms[v.Machine]
		if v.Replication == nil {
			room.UsedBytes += int64(v.Bytes)
		}
		return room, true
	}
}

// seesDocker says whether all machines are asked for docker's volumes. Those are no business of a
// viewer, and a rollback brings back units that have run here.
func (c *changeSet) seesDocker(caller control.Caller) bool {
	return (caller.Operates() || caller.IsDeployer()) && !c.restoresRelease
}

// refuseInDocker refuses the new volumes whose data docker has. A deployer learns neither machine nor path.
func refuseInDocker(effects []api.DataEffect, caller control.Caller) error {
	var lines []string
	for _, e := range effects {
		switch {
		case e.Kind != forecast.OnlyInDocker:
		case caller.IsDeployer():
			const format = "the volume %s would start empty, although docker has one of that name; " +
				"choose another name, or ask an admin to import it and to grant it to the application"
			lines = append(lines, fmt.Sprintf(format, e.Volumes[0]))
		default:
			lines = append(lines, e.Text)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return api.Refused("%s", strings.Join(lines, "\n"))
}

// askDocker is the InDocker of a forecast.
func (h Applier) askDocker(ctx context.Context, p *status.Snapshot, names []string) forecast.DockerVolumes {
	found := forecast.DockerVolumes{}
	for id, answer := range h.askForecasts(ctx, p, names) {
		for name, dir := range answer.Docker {
			found[name] = append(found[name], forecast.DockerVolume{Machine: p.Called(id), Dir: dir})
		}
	}
	for _, volumes := range found {
		slices.SortFunc(volumes, func(a, b forecast.DockerVolume) int { return cmp.Compare(a.Machine, b.Machine) })
	}
	return found
}

// askSpaces makes the Rooms of a forecast. The machines are asked once.
func (h Applier) askSpaces(ctx context.Context, p *status.Snapshot) func() map[string]space.DiskForecast {
	return sync.OnceValue(func() map[string]space.DiskForecast {
		rooms := map[string]space.DiskForecast{}
		for id, answer := range h.askForecasts(ctx, p, nil) {
			if answer.FreeSpace != nil && p.Machine(id).Record.GetFacts()[registry.FactPool] == registry.PoolBtrfs {
				rooms[p.Called(id)] = *answer.FreeSpace
			}
		}
		return rooms
	})
}

// askForecasts is askForecast for all machines.
func (h Applier) askForecasts(ctx context.Context, p *status.Snapshot, volumes []string,
) map[registry.MachineID]volumecalls.DiskForecast {
	ctx, cancel := context.WithTimeout(ctx, foreseeMax)
	defer cancel()
	var machines []host
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		machines = append(machines, host{id: id, machine: p.Called(id)})
	}
	var mu sync.Mutex
	answers := map[registry.MachineID]volumecalls.DiskForecast{}
	ask := func(ctx context.Context, p *status.Snapshot, m host) error {
		answer := h.askForecast(ctx, p, m.id, volumes)
		mu.Lock()
		defer mu.Unlock()
		answers[m.id] = answer
		return ctx.Err()
	}
	for range askEach(ctx, p, machines, ask) {
		break // the time is up
	}
	return answers
}

// askForecast returns nothing for a machine that is away. The plan then says that the space
// is not known, or only that the volumes start empty.
func (h Applier) askForecast(
	ctx context.Context, p *status.Snapshot, m registry.MachineID, of []string,
) volumecalls.DiskForecast {
	client, err := h.Peer(p, m)
	if err != nil || !p.Machine(m).Reachable() {
		return volumecalls.DiskForecast{}
	}
	ctx, cancel := context.WithTimeout(ctx, foreseeMax)
	defer cancel()
	answer, _ := rpc.Do(ctx, client, volumecalls.LocalForecastCall, volumecalls.NewVolumes{Names: of})
	return answer
}

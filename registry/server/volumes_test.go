package server

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/unit"
)

// sizedVolumes is a machine on which each volume has 60 MiB, with room for 100 MiB.
type sizedVolumes struct{ volumes.Store }

func (sizedVolumes) Survey(context.Context, string) (api.VolumeSurvey, error) {
	return api.VolumeSurvey{Bytes: 60 << 20, DiskBytes: 60 << 20}, nil
}

func (sizedVolumes) FreeSpace(context.Context, string, []string) (api.VolumeRoom, error) {
	return api.VolumeRoom{FreeBytes: 100 << 20, FreeFiles: -1}, nil
}

// withVolumes starts a machine that has sizedVolumes, and returns the address of its API.
func (r *rig) withVolumes(m registry.MachineID, hostname string) string {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); running.Wait() })
	_, _, tcp := serve(r.t, ctx, &running, Config{Version: "test", Cluster: testCluster, Machine: m, Credentials: r.credentials(pki.Machine, string(m)), Volumes: sizedVolumes{}})
	r.machine(m, hostname, tcp)
	r.alive(m)
	return tcp
}

func TestPlanOfAVolumeMove(t *testing.T) {
	const job = "[Service]\nType=oneshot\n"
	uses := func(volumes ...string) string {
		return "[Container]\nImage=busybox\nVolume=" + strings.Join(volumes, ":/a\nVolume=") + ":/b\n"
	}
	type units = map[string]string // by name and state on beta: running, idle, finished, working, or elsewhere
	for _, c := range []struct {
		name, move string
		units      units
		after      api.Prospect // besides that all units on beta go to gamma
		want       string
	}{
		{name: "all units that name the volume stop", move: "va", units: units{"db.service running": uses("va"), "dump.service running": uses("va"), "web.service elsewhere": web},
			want: "stop [db.service dump.service] move [] []"},
		{name: "a unit with its own copy elsewhere goes on", move: "va", units: units{"db.service elsewhere": uses("va")}, want: "stop [] move [] []"},
		{name: "a finished job is left alone", move: "va", units: units{"migrate.service finished": uses("va") + job}, want: "stop [] move [] []"},
		{name: "a job under way is not cut off", move: "va", units: units{"migrate.service running": uses("va") + job}, want: "exit 1: pin:working-with migrate.service beta"},
		{name: "nor is one that a timer started", move: "va", units: units{"dump.service working": uses("va") + job}, want: "exit 1: pin:is-working dump.service"},
		{name: "a timer starts nothing meanwhile", move: "va", units: units{"dump.service idle": uses("va") + job, "dump.timer running": "[Timer]\nOnCalendar=daily\n"},
			want: "stop [dump.timer] move [] []"},
		{name: "a unit that stops along is started again", move: "va", units: units{"db.service running": uses("va"), "web.service running": "[Unit]\nRequires=db.service\n" + web},
			want: "stop [db.service web.service] move [] []"},
		{name: "a unit with Data=fresh is moved", move: "va", units: units{"db.service running": uses("va") + "[X-Cluster]\nData=fresh\n"}, want: "stop [db.service] move [db.service] []"},
		{name: "other volumes and those of their users", move: "va", units: units{"db.service running": uses("va", "vb"), "dump.service idle": uses("vb", "vc")},
			want: "exit 6: pin:would-be-parted db.service gamma --stop"},
		{name: "other volumes of a stopped unit", move: "va", units: units{"db.service idle": uses("va", "vb")},
			want: "stop [] move [] [pin:others-stay db.service vb gamma"},
		{name: "room for all volumes together", move: "va vb", units: units{"db.service running": uses("va", "vb")},
			want: "exit 1: pin:no-room-for-va-vb gamma 120 100"},
		{name: "a unit that can't run there", move: "va", units: units{"db.service running": uses("va")},
			after: api.Prospect{Pending: []api.WouldDefer{{Unit: "db.service", Before: true, Text: "gamma is cordoned"}}},
			want:  "exit 6: pin:could-not-run-after-move db.service gamma"},
		{name: "a stopped unit that can't", move: "va", units: units{"db.service idle": uses("va")},
			after: api.Prospect{Pending: []api.WouldDefer{{Unit: "db.service", Text: "gamma is cordoned"}}},
			want:  "stop [] move [] [pin:cannot-start db.service gamma cordoned"},
		{name: "several copies", move: "twice", want: "exit 2: pin:volume-twice-is-on-several alpha beta --from"},
		{name: "a partial copy", move: ".coming.va", want: "exit 2: pin:only-partial-copy .coming.va"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.withVolumes(machineB, "beta")
			r.withVolumes(machineC, "gamma")
			for _, name := range []string{"va", "vb", "vc", ".coming.va", "twice"} {
				r.put(registry.VolumeKey(machineB, name), &registry.Volume{})
			}
			r.machine(machineA, "alpha", "")
			r.put(registry.VolumeKey(machineA, "twice"), &registry.Volume{})
			for key, src := range c.units {
				name, state, _ := strings.Cut(key, " ")
				r.has(unit.Name(name), state, src)
				c.after.Moves = append(c.after.Moves, api.Move{Unit: unit.Name(name), To: []registry.MachineID{machineC}})
			}
			r.control.ForeseeMove = func(context.Context, api.ForeseenMove) (api.Prospect, error) { return c.after, nil }
			r.reconfigure()
			names := strings.Fields(c.move)
			plan, err := r.client.PlanVolumeMove(r.ctx, names[0], api.VolumePlanRequest{VolumeMove: api.VolumeMove{Machine: "gamma"}, With: names[1:], Stop: true})
			got := fmt.Sprintf("stop %v move %v %v", plan.Stop, plan.Move, plan.Notes)
			if err != nil {
				got = fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
			}
			if !strings.HasPrefix(got, c.want) && !golden.Equal(t, got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// has stores a unit in one of the states of TestPlanOfAVolumeMove.
func (r *rig) has(name unit.Name, state, src string) {
	hash := unit.HashOf([]byte(src))
	r.write(registry.Op{Key: registry.FileKey(hash), Value: []byte(src)})
	r.put(registry.UnitKey(name), &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1})
	switch state {
	case "running":
		r.assign(machineB, name, registry.Target_LAUNCHED)
		r.observe(machineB, name, "active", "running")
	case "finished":
		r.put(registry.UnitKey(name), &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1, Finished: 1})
		r.assign(machineB, name, registry.Target_LOADED)
		r.observe(machineB, name, "inactive", "dead")
	case "idle":
		r.assign(machineB, name, registry.Target_LOADED)
	case "working":
		r.assign(machineB, name, registry.Target_LOADED)
		r.observe(machineB, name, "activating", "start")
	case "elsewhere":
		r.assign(machineA, name, registry.Target_LAUNCHED)
	}
}

// unmountedVolumes is a machine that finds nothing to remove.
type unmountedVolumes struct{ volumes.Store }

func (unmountedVolumes) Remove(string) error { return nil }

func TestRemovalGivesUpAMissingVolume(t *testing.T) {
	r := newRig(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	_, _, tcp := serve(t, t.Context(), &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineB,
		Credentials: r.credentials(pki.Machine, string(machineB)), Volumes: unmountedVolumes{},
	})
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	key := registry.VolumeKey(machineB, "data")
	r.put(key, &registry.Volume{Disk: 7, Missing: true})
	removed := make(chan error, 1)
	go func() { removed <- api.RemoveVolumeCall.At("data").Send(r.ctx, r.client, api.None{}) }()
	for {
		found, err := r.store.Range(r.ctx, registry.Single(key))
		must(t, err)
		if v, _ := registry.Decode[registry.Volume](found.Records[0]); v.GetGivenUp() {
			break
		}
		select {
		case err := <-removed:
			t.Fatalf("the removal has ended with %v, but the volume's next unit would wait for it", err)
		case <-time.After(10 * time.Millisecond):
		}
	}
	r.drop(key) // as its machine does
	must(t, <-removed)
}

package etcd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

func TestOnlyMachinesThatAreReachedBecomeMembers(t *testing.T) {
	port := storetest.FreePort()
	for _, row := range []struct {
		name             string
		machines, voters int
		closed, want     string
		calls            int
	}{
		{"all answer", 3, 1, "", "add learner m2", 2},
		{"without a third, no second", 3, 1, "m3", "nothing", 2},
		{"nor without a second", 3, 1, "m2", "nothing", 1},
		{"others take their places", 5, 1, "m2 m3", "add learner m4", 4},
		{"the third is tried again in its turn", 3, 2, "m3", "nothing", 1},
		{"a large cluster makes no more calls", 9, 1, "m9", "add learner m2", 2},
		{"a complete one makes none", 4, 3, "m3 m4", "nothing", 0},
	} {
		state := func() membership.State {
			s := membership.State{Wanted: 3, Records: map[registry.MachineID]*registry.Member{}}
			for i := 1; i <= row.machines; i++ {
				id, at := registry.MachineID(fmt.Sprint("m", i)), fmt.Sprintf("127.0.0.%d:%d", i, port)
				s.Machines = append(s.Machines, membership.Candidate{Machine: id, API: at, Peer: at, Alive: true})
				if url := membership.PeerURL(at); i <= row.voters {
					s.Members = append(s.Members, membership.Member{ID: uint64(i), Machine: id, PeerURL: url, Started: true})
					s.Records[id] = &registry.Member{EtcdId: uint64(i), PeerUrl: url, Promoted: true, Api: at}
				}
			}
			return s
		}
		var events strings.Builder
		calls, failures := 0, 0
		m := Membership{Log: slog.New(slog.NewTextHandler(&events, nil)), unreached: map[registry.MachineID]string{}}
		m.Identify = func(_ context.Context, id registry.MachineID, _ netip.AddrPort) error {
			if calls++; strings.Contains(row.closed, string(id)) {
				failures++
				return errors.New("timeout")
			}
			return nil
		}
		for range 2 {
			s := state()
			calls, failures = 0, 0
			retry := m.tryNewcomers(t.Context(), s)
			if step, why := membership.Plan(s); step.String() != row.want || calls != row.calls {
				t.Errorf("%s: got %s (%s) after %d calls", row.name, step, why, calls)
			}
			if retry != (failures > 0) || strings.Count(events.String(), "\n") != failures {
				t.Errorf("%s: after %d failures, retry is %t, and the events are:\n%s", row.name, failures, retry, &events)
			}
		}
	}
}

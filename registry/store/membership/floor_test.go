package membership

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
)

func TestMachineBelowTheMinVersionHasNoMember(t *testing.T) {
	minVersions := map[uint32]bool{0: false, uint32(version.Previous): false, uint32(version.Current): true}
	for lowest, isBarred := range minVersions {
		machine := func(n version.Number, peer string) []byte {
			return registry.Encode(n.MarkMachine(&registry.Machine{EtcdPeer: peer}))
		}
		first := &registry.Member{EtcdId: 9, PeerUrl: PeerURL("m1:1"), Promoted: true}
		s := stateOf(t, []registry.Op{
			{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{MembersWanted: 3})},
			{Key: registry.MinVersionKey, Value: registry.Encode(&registry.MinVersion{Release: lowest})},
			{Key: registry.MemberKey("m1"), Value: registry.Encode(first)},
			{Key: registry.MachineKey("m1"), Value: machine(version.Current, "m1:1")}, {Key: registry.AliveKey("m1")},
			{Key: registry.MachineKey("m2"), Value: machine(version.Previous, "m2:1")}, {Key: registry.AliveKey("m2")},
		})
		s.Machines[1].Copy = &registry.LearnerReport{}
		if step, _ := Plan(s); step.OfCopy == isBarred || (CopyObstacle(s, "m2") != "") != isBarred {
			t.Errorf("floor %d: with two machines, the next step is %s", lowest, step)
		}
		s.Machines = append(s.Machines, Candidate{Machine: "m3", Peer: "m3:1", Alive: true})
		if step, _ := Plan(s); (step.Kind == AddLearner) == isBarred {
			t.Errorf("floor %d: with three machines, the next step is %s", lowest, step)
		}
		if why := Obstacle(s, "m2", registry.Choice_PROMOTED); strings.Contains(why, "minimum version") != isBarred {
			t.Errorf("floor %d: the obstacle to its promotion is %q", lowest, why)
		}
		s.Members = append(s.Members, Member{ID: 10, Machine: "m2"}, Member{ID: 11, Machine: "m3"})
		if step, _ := Plan(s); (step.String() == "remove m2") != isBarred {
			t.Errorf("floor %d: if it votes, the next step is %s", lowest, step)
		}
	}
}

// stateOf reads records as the leader does, through a copy of Ranges.
func stateOf(t *testing.T, records []registry.Op) State {
	t.Helper()
	store := mem.New(mem.Options{})
	if _, err := store.Commit(t.Context(), nil, records); err != nil {
		t.Fatal(err)
	}
	copied := registry.NewCache(store, Ranges(), slog.New(slog.DiscardHandler))
	go copied.Run(t.Context())
	if err := copied.Fresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	s, err := Read(copied.View())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

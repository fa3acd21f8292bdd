package floor

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/mem"
)

var (
	ofControl = feature.Define(feature.Row{Name: "Throwaway=", Since: 5, Of: feature.Control})
	ofHost    = feature.Define(feature.Row{Name: "Local=", Since: 5, Of: feature.Host})
)

// cluster begins with the control machines m1 and m2, and the ordinary machine m3, which has 0.4.
type cluster struct {
	*testing.T
	store  *mem.Store
	copied *registry.Copy
}

func newCluster(t *testing.T) cluster {
	store := mem.New(mem.Options{})
	c := cluster{t, store, registry.NewCopy(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))}
	go c.copied.Run(t.Context())
	for _, id := range []registry.MachineID{"m1", "m2"} {
		c.register(id, 5)
		c.must(c.enroll(c.view(), id))
	}
	c.register("m3", 4)
	return c
}

func (c cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c cluster) put(key string, m registry.Message) {
	_, err := c.store.Commit(c.Context(), nil, []registry.Op{{Key: key, Value: registry.Encode(m)}})
	c.must(err)
}

func (c cluster) view() registry.View {
	c.must(c.copied.Fresh(c.Context()))
	return c.copied.View()
}

func (c cluster) register(id registry.MachineID, n feature.Number) {
	c.put(registry.MachineKey(id), n.MarkMachine(&registry.Machine{Hostname: string(id), EtcdPeer: "peer"}))
	c.put(registry.AliveKey(id), &registry.Alive{})
}

func (c cluster) enroll(view registry.View, id registry.MachineID) error {
	guards, ops := Enroll(view, id)
	_, err := c.store.Commit(c.Context(), guards, append(ops, registry.Op{Key: registry.MemberKey(id)}))
	return err
}

// ask writes so many records for a request that was planned with a view.
func (c cluster) ask(view registry.View, asked feature.Set, records int) error {
	rise, err := Raise(view, asked)
	if err != nil {
		return err
	}
	var ops []registry.Op
	for i := range records {
		ops = append(ops, registry.Op{Key: fmt.Sprint("units/", i)})
	}
	_, err = rise.Commit(c.Context(), c.store.Commit, nil, ops)
	return err
}

func TestOnlyTheFirstNewFeatureOfControlMachinesRaisesIt(t *testing.T) {
	c := newCluster(t)
	c.must(c.ask(c.view(), ofHost|feature.DataMax, 1))
	if _, found := c.view().Get(registry.FloorKey); found {
		t.Fatal("a feature of hosts or of 0.4 has raised the floor")
	}
	c.must(c.ask(c.view(), ofControl, 1))
	first, _ := c.view().Get("units/0")
	c.put(registry.AwayKey("m2"), &registry.Away{})
	c.must(c.ask(c.view(), ofControl, 1))
	if rec, _ := c.view().Get(registry.FloorKey); Parse(rec.Value) != 5 || rec.Modified != first.Modified {
		t.Errorf("the floor is %v since revision %d, want 0.5 since %d", Parse(rec.Value), rec.Modified, first.Modified)
	}
}

func TestRiseYieldsToAnOlderControlMachine(t *testing.T) {
	for name, change := range map[string]func(cluster){
		"m2 is downgraded": func(c cluster) { c.register("m2", 4) },
		"m2 stops":         func(c cluster) { c.put(registry.AwayKey("m2"), &registry.Away{}) },
		"m2 leads as 0.4":  func(c cluster) { c.put(registry.LeaderKey, feature.Number(4).Candidate("m2", "")) },
		"m3 is promoted":   func(c cluster) { c.must(c.enroll(c.view(), "m3")) },
		"m3 keeps a copy":  func(c cluster) { c.put(registry.LearnerKey, &registry.Learner{Machine: "m3"}) },
		"m4 joins": func(c cluster) {
			c.register("m4", 4)
			c.must(c.enroll(c.view(), "m4"))
		},
	} {
		for _, records := range []int{1, registry.OpsMin} {
			c := newCluster(t)
			before := c.view()
			change(c)
			if err := c.ask(before, ofControl, records); !errors.Is(err, registry.ErrGuard) {
				t.Errorf("%s during a request for %d records: got %v", name, records, err)
			}
			if err := c.ask(c.view(), ofControl, records); !strings.Contains(fmt.Sprint(err), name[:2]) {
				t.Errorf("%s before the request: got %v", name, err)
			}
		}
	}
}

func TestPromotionYieldsToARise(t *testing.T) {
	c := newCluster(t)
	before := c.view()
	c.must(c.ask(before, ofControl, registry.OpsMin))
	if err := c.enroll(before, "m3"); !errors.Is(err, registry.ErrGuard) {
		t.Errorf("got %v", err)
	}
}

func TestOlderMachineIsReportedIfItIsMissed(t *testing.T) {
	c := newCluster(t)
	c.must(c.ask(c.view(), ofControl, 1))
	for members, want := range map[uint32]int{1: 0, 3: 1} {
		c.put(registry.ClusterKey, &registry.Cluster{MembersWanted: members})
		m3 := registry.Lookup[registry.Machine](c.view(), registry.MachineKey("m3"))
		if gaps := Gaps(c.view(), "m3", m3); len(gaps) != want {
			t.Errorf("with %d members wanted: got %v", members, gaps)
		}
	}
}

func TestFloorOfALaterReleaseIsRead(t *testing.T) {
	later := &registry.Floor{Version: registry.RecordVersion + 1, Release: uint32(feature.Current) + 1}
	if Check(feature.Current, Parse(registry.Encode(later))) == nil {
		t.Error("this program is admitted")
	}
}

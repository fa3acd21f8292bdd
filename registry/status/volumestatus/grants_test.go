package volumestatus

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// grantCase is a cluster in which m1 is dead, and its standby m2 keeps db running there.
type grantCase struct {
	dataset  *registry.Dataset
	assigned *registry.Assignment
	observed *registry.Observed
	standby  *registry.DatasetReplica
	living   []registry.MachineID
	removed  registry.MachineID
	away     map[registry.MachineID]*registry.Away
	silent   bool // the others are not dead yet
}

const grantedText = "[Container]\nImage=db\nNetwork=shop.network\n"

func newGrantCase(change func(*grantCase)) *grantCase {
	file := string(unit.HashOf([]byte(grantedText)))
	c := &grantCase{
		dataset: &registry.Dataset{Volumes: []string{"rows"}, Users: []string{"db.service"}, Copies: 2, Primary: "m1", Standbys: []string{"m2"},
			Grant: &registry.StandbyGrant{Primary: "m1", Grantors: []string{"m2"}, Closers: []string{"m2"}, Open: true, RunsOn: true}},
		assigned: &registry.Assignment{File: file, Target: registry.Target_LAUNCHED},
		observed: &registry.Observed{File: file, Active: "active", Granted: true, Addresses: map[string]string{"shop.network": "10.48.1.2"}},
		standby:  &registry.DatasetReplica{HearsPrimary: true, Complete: true},
		living:   []registry.MachineID{"m2", "m3"},
		away:     map[registry.MachineID]*registry.Away{},
	}
	if change != nil {
		change(c)
	}
	return c
}

func (c *grantCase) snapshot(t *testing.T) *status.Snapshot {
	records := append(c.dataset.Puts("rows"), registry.Op{Key: registry.FileKey(unit.HashOf([]byte(grantedText))), Value: []byte(grantedText)})
	put := func(key string, m registry.Message) {
		records = append(records, registry.Op{Key: key, Value: registry.Encode(m)})
	}
	put(registry.UnitKey("db.service"), &registry.Unit{File: c.assigned.File, Target: registry.Target_LAUNCHED})
	put(registry.AssignmentKey("m1", "db.service"), c.assigned)
	put(registry.ObservedKey("m1", "db.service"), c.observed)
	put(registry.ReplicaReportsOf("m1")+"rows", &registry.DatasetReplica{InSync: c.dataset.Standbys})
	put(registry.ReplicaReportsOf("m2")+"rows", c.standby)
	for _, m := range []registry.MachineID{"m1", "m2", "m3"} {
		if m != c.removed {
			put(registry.MachineKey(m), &registry.Machine{Hostname: string(m), Address: "10.0.0.1"})
		}
	}
	for _, m := range c.living {
		put(registry.AliveKey(m), &registry.Alive{})
	}
	for m, mark := range c.away {
		put(registry.AwayKey(m), mark)
	}
	p := snapshotOf(t, records...)
	if !c.silent {
		p.Now = p.Now.Add(time.Minute)
	}
	return p
}

func confirmedDead(m registry.MachineID) func(*grantCase) {
	return func(c *grantCase) { c.away[m] = &registry.Away{Shutdown: true, ConfirmedBy: "ann"} }
}

func TestAUnitOnAGrantGetsCalls(t *testing.T) {
	const (
		runs       = "active, named, rank 5 at 10.48.1.2"
		lastResort = "active, named, rank 4 at 10.48.1.2"
		lost       = "unknown, left out, rank 0 at invalid IP"
	)
	for _, tt := range []struct {
		name   string
		change func(*grantCase)
		want   string
	}{
		{"its machine is dead", nil, runs},
		{"its machine is silent", func(c *grantCase) { c.silent = true }, runs},
		{"the leader has yet to record it", func(c *grantCase) { c.dataset.Grant.RunsOn = false }, runs},
		{"the leader has yet to take it back", func(c *grantCase) { c.standby.HearsPrimary = false }, runs},
		{"nobody hears it", func(c *grantCase) { c.dataset.Grant.RunsOn, c.standby.HearsPrimary = false, false }, lost},
		{"the standby's report is old", func(c *grantCase) { c.dataset.Grant.RunsOn, c.living = false, nil }, lost},
		{"one of two standbys hears it", func(c *grantCase) { c.dataset.Grant.RunsOn, c.dataset.Grant.Grantors = false, []string{"m2", "m3"} }, lost},
		{"the grant is closed", func(c *grantCase) { c.dataset.Grant.RunsOn, c.dataset.Grant.Open = false, false }, lost},
		{"the grant is a former primary's", func(c *grantCase) { c.dataset.Grant.Primary = "m3" }, lost},
		{"an election has begun", func(c *grantCase) { c.dataset.Phase = registry.DatasetPhase_DATASET_ELECTING }, lost},
		{"its machine is confirmed dead", confirmedDead("m1"), lost},
		{"an older release fences it", func(c *grantCase) { c.observed.Granted, c.observed.Fenced = false, true }, lost},
		{"it only stays beside the database", func(c *grantCase) { c.observed.Granted, c.dataset.Users = false, nil }, lastResort},
		{"it was unhealthy", func(c *grantCase) { c.observed.Health = "unhealthy" }, "active, left out, rank 0 at 10.48.1.2"},
	} {
		p := newGrantCase(tt.change).snapshot(t)
		u, _ := unitstatus.Of(p).Get("db.service")
		place := netstatus.NamesOf(p).Resolve([]string{"db"})[0].Places[0]
		named := map[bool]string{true: "named", false: "left out"}[place.LeftOut == ""]
		in, _ := netstatus.InstancesOf(p).Get("shop.network", netip.MustParsePrefix("10.48.1.0/24"), "db.service", "m1")
		if got := fmt.Sprintf("%s, %s, rank %d at %v", u.States[0].Active, named, in.Rank, in.Address); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestFeedsNoticeTheEndOfAGrant(t *testing.T) {
	before := newGrantCase(nil).snapshot(t)
	after := newGrantCase(func(c *grantCase) { c.dataset.Phase = registry.DatasetPhase_DATASET_ELECTING }).snapshot(t)
	if before.Differs("m1", before.Liveness("m1")) || !after.Differs("m1", before.Liveness("m1")) {
		t.Errorf("liveness went from %+v to %+v", before.Liveness("m1"), after.Liveness("m1"))
	}
}

func TestAnOpenGrantNeedsSomebodyWhoCanEndIt(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*grantCase)
		want   string // the machines that can't be removed
	}{
		{"holder and standby are lost", func(*grantCase) {}, "[m1 m2]"},
		{"the standby is there", func(c *grantCase) { c.living = append(c.living, "m2") }, "[]"},
		{"the holder is there", func(c *grantCase) { c.living = append(c.living, "m1") }, "[]"},
		{"the holder is confirmed dead", confirmedDead("m1"), "[]"},
		{"the standby is confirmed dead", confirmedDead("m2"), "[]"},
		{"the standby was removed", func(c *grantCase) { c.removed = "m2" }, "[]"},
		{"the grant is closed", func(c *grantCase) { c.dataset.Grant.Open = false }, "[]"},
		{"the standby that is there may not count", func(c *grantCase) { c.living, c.dataset.Grant.Closers = []registry.MachineID{"m2"}, nil }, "[m1]"},
	} {
		c := newGrantCase(func(c *grantCase) { c.living = []registry.MachineID{"m3"} })
		tt.change(c)
		p := c.snapshot(t)
		refused := slices.DeleteFunc([]registry.MachineID{"m1", "m2", "m3"}, func(m registry.MachineID) bool { return p.OpenGrant(m) == "" })
		if got := fmt.Sprint(refused); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestProblemsOfGrantsAndConfirmedWrites(t *testing.T) {
	confirming := func(copies uint32, standbys ...string) func(*grantCase) {
		return func(c *grantCase) {
			c.living, c.dataset.Grant = append(c.living, "m1"), nil
			c.dataset.Copies, c.dataset.Standbys = copies, []string{"m2", "m3"}[:copies-1]
			c.dataset.ConfirmsFor, c.dataset.Confirming = []string{"web.service"}, &registry.Confirming{Standbys: standbys}
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*grantCase)
		want   string
	}{
		{"the holder runs on a grant", nil, "[grant], in sync [m2]"},
		{"all standbys confirm", confirming(2, "m2"), "[], in sync [m2]"},
		{"none has ever been missed", func(c *grantCase) { confirming(2)(c); c.dataset.Confirming = nil }, "[], in sync [m2]"},
		{"the only one doesn't", confirming(2), "[standby m2 none confirms], in sync []"},
		{"one of two doesn't", confirming(3, "m3"), "[standby m2 fewer confirm], in sync [m3]"},
		{"no route waits any more", func(c *grantCase) { confirming(2)(c); c.dataset.ConfirmsFor = nil }, "[], in sync [m2]"},
	} {
		p := newGrantCase(tt.change).snapshot(t)
		var kinds []string
		for _, problem := range ReplicationOf(p).Problems() {
			kinds = append(kinds, problem.Kind)
		}
		var inSync []registry.MachineID
		for _, s := range slices.DeleteFunc(ReplicationOf(p).replication(status.Datasets(p.View)["rows"]).Standbys,
			func(s api.Standby) bool { return !s.InSync }) {
			inSync = append(inSync, s.Machine)
		}
		if got := fmt.Sprintf("%v, in sync %v", kinds, inSync); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// shopIsFull has a set that uses all of its limit.
const shopIsFull = `machine m1
	machine m2
	limit shop 3G
	unit db.service launched g1 set:shop MemoryMax=2G
	assigned m1 db.service launched g1
	observed m1 db.service active g1
	unit web.service launched g1 set:shop MemoryMax=1G
	assigned m2 web.service launched g1
	observed m2 web.service active g1
	`

const (
	overBy1G   = "application shop is limited to 3 GiB of memory, uses 3 GiB, and would need 1 GiB more"
	newWaits   = "put pending/new.service [set-limit m1 m2] " + overBy1G
	newUnit    = "unit new.service launched g1 set:shop MemoryMax=1G"
	newStarted = "put assignments/m1/new.service launched g1 + delete pending/new.service"
)

func TestSetLimit(t *testing.T) {
	for name, steps := range map[string][]step{
		"a unit waits until the limit rises": {
			{given: shopIsFull + newUnit, want: newWaits},
			{given: "limit shop 4G", want: newStarted},
		},
		"or is removed": {
			{given: shopIsFull + newUnit, want: newWaits},
			{given: "limit shop 0", want: newStarted},
		},
		"or another unit goes": {
			{given: shopIsFull + newUnit, want: newWaits},
			{given: "unit db.service inactive g2 set:shop MemoryMax=2G", want: "put assignments/m1/db.service gone g2"},
			{want: newStarted},
		},
		"a failed release gets its previous version back, whatever the limit": {
			{given: shopIsFull},
			{given: "unit web.service launched g2 set:shop restored", want: "put assignments/m2/web.service launched g2"},
		},
		"other applications are not limited": {
			{given: shopIsFull + "unit blog.service launched set:blog", want: "put assignments/m1/blog.service launched g1"},
		},
		"a new limit counts the units that run, and stops none": {
			{given: strings.Replace(shopIsFull, "limit shop 3G", "", 1)},
			{given: "limit shop 1G"},
			{given: "limit shop 3G\n" + newUnit, want: newWaits},
		},
		"a unit without a hard limit is not placed": {
			{given: "machine m1\nlimit shop 3G\nunit a.service launched set:shop Requests=memory=1G",
				want: "put pending/a.service [set-limit m1] application shop is limited to 3 GiB of memory, and a.service has no limit of its own; give it MemoryMax= in bytes"},
		},
		"an instance counts for the application of its template": {
			{given: shopIsFull + "unit w@.service inactive set:shop MemoryMax=1G\nunit w@1.service launched MemoryMax=1G",
				want: "put pending/w@1.service [set-limit m1 m2] " + overBy1G},
		},
		"units that require each other wait together": {
			{given: "machine m1\nlimit shop 1536M\nunit a.service launched set:shop MemoryMax=1G Requires=b.service\nunit b.service inactive set:shop MemoryMax=1G", want: `
				put pending/a.service [set-limit m1] application shop is limited to 1.5 GiB of memory, uses 0 B, and would need 2 GiB more
				put pending/b.service [set-limit m1] application shop is limited to 1.5 GiB of memory, uses 0 B, and would need 2 GiB more`},
		},
		"each copy of a global unit counts": {
			{given: "machine m1\nmachine m2\nmachine m3\nlimit shop 2G\nunit log.service launched set:shop Global=yes MemoryMax=1G", want: `
				put assignments/m1/log.service launched g1
				put assignments/m2/log.service launched g1
				put pending/log.service [set-limit m3] application shop is limited to 2 GiB of memory, uses 2 GiB, and would need 1 GiB more`},
			{},
			{given: "limit shop 3G", want: "put assignments/m3/log.service launched g1\ndelete pending/log.service"},
		},
		"a handler counts": {
			{given: "machine m1\nlimit shop 1G\nunit a.service launched set:shop MemoryMax=1G OnFailure=h.service\nunit h.service inactive set:shop MemoryMax=1G", want: `
				put assignments/m1/a.service launched g1
				put pending/h.service [set-limit m1] application shop is limited to 1 GiB of memory, uses 1 GiB, and would need 1 GiB more`},
			{given: "limit shop 2G", want: "put assignments/m1/h.service loaded g1 + delete pending/h.service"},
			{given: "limit shop 1G\nobserved m1 h.service inactive"},
		},
		"a unit fails over beyond a lowered limit": {
			{given: shopIsFull},
			{given: "limit shop 1G\nshutdown m1", want: "put assignments/m2/db.service launched g1 + delete assignments/m1/db.service"},
		},
		"a job keeps its share while it is between two machines": {
			{given: strings.Replace(shopIsFull, "MemoryMax=2G", "MemoryMax=2G Type=oneshot", 1)},
			{given: "limit shop 1G\ndrain m1", want: "put assignments/m1/db.service gone g1"},
			{given: "observed m1 db.service inactive gone result=signal", want: "delete assignments/m1/db.service + delete observed/m1/db.service"},
			{want: "put assignments/m2/db.service launched g1"},
		},
		"a unit that runs after a restore is adopted beyond the limit": {
			{given: "machine m1\nlimit shop 1G\nunit db.service launched set:shop MemoryMax=2G\nobserved m1 db.service active unclaimed",
				want: "put assignments/m1/db.service launched g1"},
		},
		"a larger version doesn't stop the one that runs": {
			{given: shopIsFull},
			{given: "unit web.service launched g2 set:shop MemoryMax=2G was:MemoryMax=1G"},
			{},
			{after: 3 * time.Second, want: takenBack("web.service: it can't be placed: "+overBy1G, "web.service")},
			{after: 3 * time.Second, want: "put assignments/m2/web.service launched g3"},
		},
		"a smaller version frees its difference when it has settled": {
			{given: shopIsFull + newUnit, want: newWaits},
			{given: "unit db.service launched g2 set:shop MemoryMax=1G was:MemoryMax=2G", want: "put assignments/m1/db.service launched g2"},
			{given: "observed m1 db.service active g2"},
			{after: time.Minute, want: "put units/db.service"},
			{after: time.Minute, want: newStarted},
		},
		"a version of the same size is taken beyond a lowered limit": {
			{given: shopIsFull},
			{given: "limit shop 1G\nunit web.service launched g2 set:shop MemoryMax=1G Nice=1 was:MemoryMax=1G", want: "put assignments/m2/web.service launched g2"},
		},
	} {
		t.Run(name, func(t *testing.T) { story(t, nil, steps...) })
	}
}

// An engine that starts has not seen the version before, and must not take the new one as admitted.
func TestSetLimitHoldsWhenTheEngineStarts(t *testing.T) {
	w := newWorld(t, shopIsFull+"unit web.service launched g2 set:shop MemoryMax=2G")
	x, all := w.index(nil), w.records(registry.Everything())
	x.Records.SetView(snapshot(all))
	for _, rec := range all {
		x.load(rec, start)
	}
	x.finishLoad(start)
	if got := w.carryOut(x.decided(start)); !strings.HasPrefix(got, "put pending/web.service [set-limit") || strings.Contains(got, "assignments") {
		t.Errorf("got %s", got)
	}
}

func TestSetLimitInExplainAndSimulate(t *testing.T) {
	w := newWorld(t, shopIsFull+newUnit+"\nunit idle.service inactive set:shop MemoryMax=1G")
	x := w.index(nil)
	w.feed(x, start)
	x.decided(start)
	const explained = "new.service fits 0 of 2 machines\n  set-limit: " + overBy1G + " (m1, m2)\n" +
		"It would be placed after one change: raise the limit: clusterctl grant --set shop --memory 4096M\n"
	idle, err := Prospective("idle.service", []byte("[Service]\nExecStart=/bin/true\nMemoryMax=1G\n"), 0)
	must(t, err)
	if got := x.Cluster.ExplainAs(idle).String(); got != strings.Replace(explained, "new", "idle", 1) {
		t.Errorf("a unit that is not started:\n%s", got)
	}
	if o := x.Cluster.Simulate(placement.Scenario{Add: []placement.Unit{idle}}); len(o.Moves) > 0 || len(o.Pending) != 1 || o.Pending[0].Text != overBy1G {
		t.Errorf("one more unit: %+v", o)
	}
	o := x.Cluster.Simulate(placement.Scenario{Remove: []unit.Name{"web.service"}})
	if !slices.ContainsFunc(o.Moves, func(m placement.Move) bool { return m.Unit == "new.service" && len(m.To) == 1 }) {
		t.Errorf("one unit less: %+v", o)
	}
	if e, _ := x.Cluster.ExplainUnit("new.service"); e.String() != explained {
		t.Errorf("after the simulations:\n%s", e)
	}
}

package carry

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// movingUnits returns a registry in which units move from m1 to m2.
func movingUnits() []registry.Record {
	const shop = "/var/lib/shop"
	const blog = "/var/lib/blog"
	var records []registry.Record
	put := func(key string, value []byte) {
		records = append(records, registry.Record{Key: key, Value: value, Created: 1, Modified: 1})
	}
	put(registry.MachineKey("m1"), registry.Encode(&registry.Machine{}))
	put(registry.AliveKey("m1"), registry.Encode(&registry.Alive{}))
	follows := &registry.Carry{Machine: "m1", Used: map[string]int64{shop: 7}}
	assign := func(m registry.MachineID, u unit.Name, target registry.Target, c *registry.Carry) {
		put(registry.AssignmentKey(m, u), registry.Encode(&registry.Assignment{Target: target, Carry: c}))
	}
	report := func(m registry.MachineID, dir, u string) {
		put(registry.VolumeKey(m, dir), registry.Encode(&registry.Volume{Units: []string{u}, UsedUnixMs: 7}))
	}
	assign("m2", "shop.service", registry.Target_LAUNCHED, follows)
	assign("m3", "shop.service", registry.Target_GONE, follows)
	assign("m2", "blog.service", registry.Target_LAUNCHED, nil)
	report("m1", shop, "shop.service")
	report("m1", blog, "blog.service")
	report("m2", blog, "blog.service")

	// The tied kid and the untied lodger have directories inside those of par and of house.
	for _, name := range []string{"par", "house", "tied"} {
		dir := "/var/lib/" + name
		order := &registry.Carry{Machine: "m1", Used: map[string]int64{dir: 7}}
		assign("m2", unit.Name(name+".service"), registry.Target_LAUNCHED, order)
		report("m1", dir, name+".service")
		report("m2", dir, name+".service")
	}
	report("m1", "/var/lib/par2", "stranger.service")
	report("m1", "/var/lib/par/kid", "kid.service")
	assign("m2", "kid.service", registry.Target_LAUNCHED, nil)
	arrived := &registry.Volume{Units: []string{"kid.service"}, UsedUnixMs: 8}
	put(registry.VolumeKey("m2", "/var/lib/par/kid"), registry.Encode(arrived))
	assign("m1", "kid.service", registry.Target_GONE, nil)
	report("m1", "/var/lib/house/room", "lodger.service")
	assign("m1", "lodger.service", registry.Target_LAUNCHED, nil)
	report("m1", "/var/lib/tied/late", "late.service")
	assign("m1", "late.service", registry.Target_LAUNCHED, nil)
	text := []byte("[Service]\nExecStart=/bin/true\nStateDirectory=tied/late\n[X-Cluster]\nMachineOf=tied.service\n")
	put(registry.FileKey(unit.HashOf(text)), text)
	put(registry.UnitKey("late.service"), registry.Encode(&registry.Unit{File: string(unit.HashOf(text))}))

	return records
}

func TestMachineGetsOnlyWhatFollowsItsUnit(t *testing.T) {
	store := mem.New(mem.Options{First: 2, Records: movingUnits()})
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	go func() { _ = copied.Run(t.Context()) }()
	if err := copied.Fresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	p := status.New(copied.View(), status.NewFiles(), status.Health{}, time.Now())
	for asked, want := range map[string]string{
		"m2 send shop.service /var/lib/shop m1 7":    "<nil>",
		"m2 send shop.service /var/lib/blog m1 7":    "is not to follow",
		"m2 send shop.service /var/lib/shop m4 7":    "is not to follow",
		"m2 send blog.service /var/lib/blog m1 7":    "is not to follow",
		"m3 send shop.service /var/lib/shop m1 7":    "has not moved",
		"m4 measure shop.service /var/lib/shop m1 7": "has not moved",
		"m2 discard shop.service /var/lib/shop m1 7": "has not reported",
		"m2 discard blog.service /var/lib/blog m1 7": "<nil>",
		"m2 discard blog.service /var/lib/blog m1 6": "no longer has",
		"m2 discard blog.service /var/lib/shop m1 7": "no longer has",

		"m2 send par.service /var/lib/par m1 7":        "kid.service has not left",
		"m2 send tied.service /var/lib/tied m1 7":      "late.service has not left",
		"m2 send house.service /var/lib/house m1 7":    "<nil>",
		"m2 discard par.service /var/lib/par m1 7":     "<nil>",
		"m2 discard kid.service /var/lib/par m1 7":     "<nil>",
		"m2 discard house.service /var/lib/house m1 7": "its copy of /var/lib/house/room",
	} {
		var caller registry.MachineID
		var in calls.CarryRequest
		if _, err := fmt.Sscan(asked, &caller, &in.Step, &in.Unit, &in.Directory, &in.From, &in.Used); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(check(p, caller, in)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", asked, got, want)
		}
	}
}

package carry

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/carry"
	"github.com/clusterd/clusterd/registry/mem"
	"github.com/clusterd/clusterd/unit"
)

func TestMachineGetsOnlyWhatFollowsItsUnit(t *testing.T) {
	const shop = "/var/lib/shop"
	const blog = "/var/lib/blog"
	var records []registry.Record
	put := func(key string, value []byte) {
		records = append(records, registry.Record{Key: key, Value: value, Created: 1, Modified: 1})
	}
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
	store := mem.New(mem.Options{First: 2, Records: records})
	copied := registry.NewCopy(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	go func() { _ = copied.Run(t.Context()) }()
	if err := copied.Fresh(t.Context()); err != nil {
		t.Fatal(err)
	}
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
	} {
		var caller registry.MachineID
		var in carry.Request
		if _, err := fmt.Sscan(asked, &caller, &in.Step, &in.Unit, &in.Directory, &in.From, &in.Used); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(check(copied.View(), caller, in)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", asked, got, want)
		}
	}
}

package imagehosts

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

var digest = "sha256:" + strings.Repeat("1", 64)

// cluster returns a registry with an image of two copies. machines has a word for each machine: its
// name and, after colons, what holds for it.
func cluster(t *testing.T, image *registry.Image, machines string, more ...registry.Op) *status.Snapshot {
	id, ops := images.ID(image), more
	put := func(key string, m registry.Message) {
		ops = append(ops, registry.Op{Key: key, Value: registry.Encode(m)})
	}
	put(registry.ImageKey(id), image)
	for word := range strings.FieldsSeq(machines) {
		is := strings.Split(word, ":")
		m, facts := registry.MachineID(is[0]), map[string]string{registry.FactArch: "amd64", registry.FactImages: registry.ImagesAll}
		for trait, do := range map[string]func(){
			"has":     func() { put(registry.ImageReportsOf(m)+id, &registry.ImageReport{Digest: digest}) },
			"fails":   func() { put(registry.ImageReportsOf(m)+id, &registry.ImageReport{Problem: "full"}) },
			"ordered": func() { put(registry.ImageOrdersOf(m)+id, image.Order()) },
			"drained": func() { put(registry.SettingsKey(m), &registry.Settings{Drain: true}) },
			"arm":     func() { facts[registry.FactArch] = "arm64" },
			"removed": func() { put(registry.RemovedKey(m), &registry.Removed{}) },
		} {
			if slices.Contains(is, trait) || trait == "ordered" && (slices.Contains(is, "has") || slices.Contains(is, "fails")) {
				do()
			}
		}
		registered := !slices.Contains(is, "removed") && !slices.Contains(is, "unregistered")
		if registered {
			put(registry.MachineKey(m), &registry.Machine{Facts: facts})
		}
		if !slices.Contains(is, "dead") && !slices.Contains(is, "rebooting") && registered {
			put(registry.AliveKey(m), &registry.Alive{})
		}
	}
	store := mem.New(mem.Options{})
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- copied.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	if _, err := store.Commit(ctx, nil, ops); err != nil {
		t.Fatal(err)
	}
	if err := copied.Fresh(ctx); err != nil {
		t.Fatal(err)
	}
	return status.New(copied.View(), nil, status.Health{}, time.UnixMilli(1_000_000))
}

func pushed() *registry.Image {
	return &registry.Image{Name: "docker.io/library/app:1", Digest: digest, Copies: 2, Architecture: "amd64", KeepMs: 1000}
}

func describe(changes []Change) string {
	var words []string
	for _, c := range changes {
		for _, op := range c.Ops {
			sign, key := "+", op.Key
			if key == "" {
				sign, key = "-", op.Delete.From
			}
			m, _, _ := registry.CutImageKey(strings.TrimPrefix(key, registry.ImageMachinesPrefix))
			words = append(words, sign+strings.Replace(string(m), "images", "record", 1))
		}
	}
	return strings.Join(words, " ")
}

func TestKeepers(t *testing.T) {
	for _, row := range []struct{ name, machines, want string }{
		{"a second copy is ordered", "a b:has c", "+a"},
		{"one that is on its way counts", "a b:has c:ordered", ""},
		{"only machines that can run it are chosen", "a:arm b:has d:drained e:dead f", "+f"},
		{"a reboot is waited for", "a:has b:has:rebooting c", ""},
		{"a dead keeper is replaced, and stays until then", "a:has b:has:dead c", "+c"},
		{"then it is let go", "a:has b:has:dead c:has", "-b"},
		{"drained keepers keep the only copies", "a:has:drained b:has:drained c d", "+c +d"},
		{"one new copy is not enough to let go", "a:has:drained b:has:drained c:has d:ordered", ""},
		{"a failing keeper gets company", "a:has b:fails c", "+c"},
		{"but not from all machines", "a:has:dead b:fails c:fails d:fails e:fails f", ""},
		{"a removed machine is forgotten", "a:has b:has:removed c", "+c -b"},
		{"a restored machine keeps the only copy before it has registered", "a:has:dead b:ordered:unregistered", ""},
		{"one that never registers is replaced", "a:has b:ordered:unregistered c", "+c"},
		{"and then let go", "a:has b:ordered:unregistered c:has", "-b"},
		{"a third copy goes", "a:has b:has c:has", "-c"},
	} {
		silent := func(m registry.MachineID) time.Duration {
			return map[bool]time.Duration{false: ReplaceAfter}[strings.Contains(row.machines, string(m)+":has:rebooting")]
		}
		if got := describe(Plan(State{Snapshot: cluster(t, pushed(), row.machines), Silent: silent})); got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}

func TestAnImageStaysWhileItIsNamed(t *testing.T) {
	text := []byte("[Container]\nImage=app:1\n")
	file := registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text}
	web := func(u *registry.Unit) []registry.Op {
		u.File = string(unit.HashOf(text))
		return []registry.Op{file, {Key: registry.UnitKey("web.service"), Value: registry.Encode(u)}}
	}
	other := map[string]string{"app:1": "sha256:" + strings.Repeat("2", 64)}
	earlier := []*registry.UnitVersion{{File: string(unit.HashOf(text)), Number: 2, Images: other}, {File: string(unit.HashOf(text)), Number: 1, Images: map[string]string{"app:1": digest}}}
	for _, row := range []struct {
		name     string
		unusedMs int64
		set      string
		units    []registry.Op
		want     string
	}{
		{"its time is up", 1, "", nil, "-record"},
		{"not yet", 999_500, "", nil, ""},
		{"its last unit has just gone", 0, "", nil, "+record"},
		{"a unit will get it", 0, "", web(&registry.Unit{}), ""},
		{"a unit of another application won't", 1, "shop", web(&registry.Unit{Set: "blog"}), "-record"},
		{"a unit has another digest", 1, "", web(&registry.Unit{Number: 2, Images: other, History: earlier[:1]}), "-record"},
		{"a unit can go back to it", 0, "", web(&registry.Unit{Number: 2, Images: other, History: earlier}), ""},
	} {
		image := pushed()
		image.UnusedUnixMs, image.Set = row.unusedMs, row.set
		p := cluster(t, image, "a:has b:has", row.units...)
		if got := describe(Plan(State{Snapshot: p, Users: images.Users(p, images.Records(p.View))})); got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}

// The layers then travel once, however many services share a build.
func TestNamesOfOneImageShareTheirKeepers(t *testing.T) {
	other := pushed()
	other.Name = "docker.io/library/worker:1"
	id, order := images.ID(other), registry.Encode(other.Order())
	p := cluster(t, pushed(), "a b:has c", registry.Op{Key: registry.ImageKey(id), Value: registry.Encode(other)},
		registry.Op{Key: registry.ImageOrdersOf("b") + id, Value: order}, registry.Op{Key: registry.ImageOrdersOf("c") + id, Value: order})
	if got := describe(Plan(State{Snapshot: p})); got != "+c" {
		t.Errorf("got %q, want +c", got)
	}
}

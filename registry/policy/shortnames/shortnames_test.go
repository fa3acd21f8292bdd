package shortnames

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

type units = map[unit.Name][]byte

const plain = "[Service]\nExecStart=/bin/db\n"

// containerOf is a container's text with these lines; as is empty if it is not renamed.
func containerOf(as string, lines ...string) []byte {
	text := "[Container]\nImage=x\n" + strings.Join(lines, "\n") + "\n"
	if as != "" {
		text += "[X-Cluster]\nAppliedAs=" + as + "\n"
	}
	return []byte(text)
}

func stored(set, names string, all units) []registry.Op {
	ops := []registry.Op{{Key: registry.SetKey(set), Value: registry.Encode(&registry.Set{ShortNames: strings.Fields(names)})}}
	for name, text := range all {
		hash := unit.HashOf(text)
		ops = append(ops, registry.Op{Key: registry.FileKey(hash), Value: text},
			registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(&registry.Unit{File: string(hash), Set: set, Target: registry.Target_LAUNCHED})})
	}
	return ops
}

func snapshot(t *testing.T, ops []registry.Op) *status.Snapshot {
	store := mem.New(mem.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, op := range append(ops, registry.Op{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{})}) {
		if _, err := store.Commit(ctx, nil, []registry.Op{op}); err != nil {
			t.Fatal(err)
		}
	}
	c := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	running.Go(func() { _ = c.Run(ctx) })
	if err := c.Fresh(ctx); err != nil {
		t.Fatal(err)
	}
	return status.New(c.View(), status.NewFiles(), status.Health{}, time.Now())
}

// listed returns the names that notes list.
func listed(notes []string) string {
	var all []string
	for _, note := range notes {
		_, names, _ := strings.Cut(note, ": ")
		names, _, _ = strings.Cut(names, ";")
		all = append(all, names)
	}
	return strings.Join(all, " | ")
}

func TestReserve(t *testing.T) {
	bare := containerOf("s")
	web, both := units{"s-web.service": bare}, units{"s-web.service": bare, "s-db.service": bare}
	for _, c := range []struct {
		about       string
		before      []registry.Op
		units       units
		leftOut     []string
		want, noted string
	}{
		{about: "a set that is not renamed", units: units{"s-web.service": containerOf("")}, leftOut: []string{"db"}},
		{about: "units that don't exist yet", units: both, want: "db web"},
		{about: "a template without instances", units: units{"s-db@.service": bare}, want: "db"},
		{about: "capitals", units: units{"s-DB.service": bare}, want: "db"},
		{about: "a second name", units: units{"s-pg.service": containerOf("s", "[X-Cluster]", "Name=s-db")}, want: "db pg"},
		{
			about: "names on its network", want: "box db pg sql",
			units: units{"s-pg.service": containerOf("s", "Network=s-n.network", "NetworkAlias=db", "NetworkAlias=a.example", "ContainerName=s-sql", "HostName=box")},
		},
		{about: "a prefixed alias on a shared network", units: units{"s-pg.service": containerOf("s", "Network=all.network:alias=s-db")}, want: "db pg"},
		{about: "a unit's own alias there keeps working", units: units{"s-pg.service": containerOf("s", "Network=all.network:alias=db")}, want: "pg"},
		{about: "removed", before: stored("s", "db web", both), units: web, want: "db web", noted: "db"},
		{about: "removed from a set without recorded names", before: stored("s", "", both), units: web, want: "db web", noted: "db"},
		{about: "removed long ago", before: stored("s", "db web", web), units: web, want: "db web"},
		{about: "back again", before: stored("s", "db web", web), units: both, want: "db web"},
		{about: "left out", units: web, leftOut: []string{"db", "db", "no.label", ""}, want: "db web", noted: "db"},
		{about: "left out again", before: stored("s", "db web", web), units: web, leftOut: []string{"db"}, want: "db web"},
		{about: "left out and replaced", units: both, leftOut: []string{"db"}, want: "db web"},
		{about: "another set's names", before: stored("t", "mail", units{"t-mail.service": containerOf("t")}), units: web, want: "web"},
	} {
		names, notes := Reserve(snapshot(t, c.before), Release{"s", c.units, c.leftOut})
		if got := strings.Join(names, " "); got != c.want || listed(notes) != c.noted {
			t.Errorf("%s: got %q and %q; want %q and a note on %q", c.about, got, notes, c.want, c.noted)
		}
	}
}

func TestAFullRecordKeepsTheLatestRemoval(t *testing.T) {
	var old strings.Builder
	for i := range NamesMax {
		fmt.Fprintf(&old, "a%04d ", i)
	}
	p := snapshot(t, stored("s", old.String(), units{"s-db.service": containerOf("s")}))
	names, notes := Reserve(p, Release{Set: "s", Units: units{"s-web.service": containerOf("s")}})
	if len(names) != NamesMax || !slices.Contains(names, "db") || !strings.Contains(fmt.Sprint(notes), "more than 2000") {
		t.Errorf("%d names, notes %q", len(names), notes)
	}
}

func publishing(as, port string) []byte { return containerOf(as, "PublishPort="+port) }

func TestMistakenFor(t *testing.T) {
	usual, moved, onHost := publishing("", "5432:5432"), publishing("", "5433:5432"), containerOf("", "Network=host")
	for _, c := range []struct {
		about           string
		own, other      []byte
		original, equal bool
	}{
		{"staging has moved its port", moved, usual, true, true},
		{"production keeps its name beside staging", usual, moved, true, false},
		{"a drop-in has moved it", containerOf("", "PublishPort=8080:80", "PublishPort=", "PublishPort=8081:80"), publishing("", "8080:80"), true, true},
		{"the same port keeps them apart", usual, usual, false, false},
		{"staging publishes nothing", containerOf(""), usual, true, true},
		{"production publishes nothing", moved, containerOf(""), false, false},
		{"production publishes on loopback", moved, publishing("", "127.0.0.1:5432:5432"), false, false},
		{"staging publishes on loopback", publishing("", "127.0.0.1:5432:5432"), usual, true, true},
		{"another protocol", publishing("", "5432:5432/udp"), usual, true, true},
		{"a longer number", publishing("", "15432:54321"), usual, true, false},
		{"the machine's network", onHost, onHost, true, false},
		{"plain services", []byte(plain), []byte(plain), true, false},
		{"a plain service on a network", moved, []byte(plain + "[X-Cluster]\nNetwork=n.network\n"), false, false},
	} {
		own, other := Read("s-db.service", c.own), Read("db.service", c.other)
		if original, equal := own.MistakenFor(other, true), own.MistakenFor(other, false); original != c.original || equal != c.equal {
			t.Errorf("%s: for the original %v, for another copy %v", c.about, original, equal)
		}
	}
}

func TestNamesakesInThePlan(t *testing.T) {
	production := units{"db.service": publishing("", "5432:5432"), "data-volume.service": []byte("[Volume]\n")}
	staging := units{"s-db.service": publishing("s", "5433:5432"), "s-data-volume.service": []byte("[Volume]\n[X-Cluster]\nAppliedAs=s\n")}
	shop, s := stored("shop", "", production), stored("s", "db", staging)
	for _, c := range []struct {
		about, set string
		before     []registry.Op
		units      units
		deployer   bool
		want       string
	}{
		{about: "staging comes second", set: "s", before: shop, units: staging, want: "db"},
		{about: "production comes second", set: "shop", before: s, units: production, want: "db"},
		{about: "production is a compose project", set: "shop", before: s, units: units{"shop-db.service": production["db.service"]}, want: "db"},
		{about: "nothing changes", set: "s", before: slices.Concat(shop, s), units: staging},
		{about: "the first release after an upgrade", set: "s", before: slices.Concat(shop, stored("s", "", staging)), units: staging, want: "db"},
		{about: "alone", set: "s", units: staging},
		{about: "it was never reachable there", set: "s", before: shop, units: units{"s-db.service": containerOf("s")}},
		{about: "a deployer hears of its set", set: "s", before: shop, units: staging, deployer: true, want: "db"},
		{about: "and of no other", set: "shop", before: s, units: production, deployer: true},
	} {
		notes := Namesakes(snapshot(t, c.before), Release{Set: c.set, Units: c.units}, c.set == "s", !c.deployer)
		if listed(notes) != c.want {
			t.Errorf("%s: got %q, want a note on %q", c.about, notes, c.want)
		}
	}
}

package network

import (
	"errors"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestHosts(t *testing.T) {
	end := func(network string, last Address, aliases ...string) Endpoint {
		return Endpoint{Network: network, Address: 10<<24 | 87<<16 | last, Gateway: 10<<24 | 87<<16 | 1, Aliases: aliases}
	}
	app := Record{ID: "1", Name: "app", Host: "apphost", Endpoints: []Endpoint{end("shop", 2)}, GatewayNames: []string{"machine"}}
	app.Address = app.Endpoints[0].Address
	db := Record{ID: "2", Name: "db", Host: "db", Endpoints: []Endpoint{end("shop", 3, "store"), end("back", 4)}}
	other := Record{ID: "3", Name: "other", Endpoints: []Endpoint{end("back", 5)}}
	late := Record{ID: "4", Name: "late", Pending: true, Endpoints: []Endpoint{end("shop", 6)}}
	const own = "127.0.0.1\tlocalhost\n10.9.9.9 mine\n"
	const self = "10.87.0.2\tapphost app\t# nsrun\n10.87.0.1\tmachine\t# nsrun\n"
	for _, row := range []struct {
		name, text, want string
		live             []Record
	}{
		{"alone", own, own + self, []Record{app}},
		{"with those of its network", own, own + self + "10.87.0.3\tdb store\t# nsrun\n", []Record{other, db, app, late}},
		{"one has gone", own + self + "10.87.0.3\tdb store\t# nsrun\n", own + self, []Record{app, other}},
		{"the program has written behind ours", own + self + "10.9.9.8 too\n", own + "10.9.9.8 too\n" + self, []Record{app}},
		{"the program has left no end of line", "10.9.9.9 mine", "10.9.9.9 mine\n" + self, []Record{app}},
		{"a write was cut short", own + "\n\n\n", own + self, []Record{app}},
	} {
		if got := app.Hosts(row.text, row.live); got != row.want {
			t.Errorf("%s:\n%s\nwant\n%s", row.name, got, row.want)
		}
	}
}

func TestDefinitions(t *testing.T) {
	d := Definitions(t.TempDir() + "/networks")
	put := func(n Named) {
		t.Helper()
		n.Subnet, n.Gateway = Subnets()[0], Subnets()[0].Gateway()
		must(t, d.Put(n))
	}
	put(Named{ID: "abcdef", Name: "shop", Aliases: []string{"shop.network"}})
	put(Named{ID: "abcd00", Name: "new", Aliases: []string{"shop.network"}})
	for name, want := range map[string]string{
		"shop": "shop", "shop.network": "new", "abcde": "shop", "abcd": "networks-have-ids 2",
		"none": "network-create-none", "x.network": "makes-it x-network.service", "../networks/shop": "no-such-network", "": "no-such-network-2",
	} {
		n, err := d.Find(name)
		if n.Name != want && !golden.Matches(t, err, want) {
			t.Errorf("%q is %q, %v; want %s", name, n.Name, err, want)
		}
	}
	if err := errors.Join(d.Drop("shop"), d.Drop("new")); err != nil {
		t.Error(err)
	}
	if err := d.Drop("shop"); !errors.Is(err, ErrNoNetwork) {
		t.Errorf("removed twice: %v", err)
	}
}

// TestFreeSubnet: a hundred networks, and none touches another.
func TestFreeSubnet(t *testing.T) {
	taken := []Prefix{{}, {10<<24 | 87<<16, 24}, {10<<24 | 87<<16 | 5<<8 | 7, 32}}
	for range 1000 {
		p, err := FreeSubnet(taken)
		if err != nil {
			if len(taken) < 700 {
				t.Fatalf("with %d: %v", len(taken), err)
			}
			return
		}
		for _, other := range taken {
			if other.Bits > 0 && other.Overlaps(p) {
				t.Fatalf("%s and %s", p, other)
			}
		}
		taken = append(taken, p)
	}
}

// TestChooseFromRange: containers get all addresses of the range but the gateway's.
func TestChooseFromRange(t *testing.T) {
	subnet, _ := ParsePrefix("10.7.0.0/24")
	n := Named{ID: "a", Name: "shop", Subnet: subnet, Gateway: subnet.Base + 9, Range: "10.7.0.8-10.7.0.11"}
	has := map[Address]string{}
	who := func(a Address) string { return has[a] }
	for range 3 {
		a, err := n.Choose("web", 0, who)
		if err != nil || a == n.Gateway || a < subnet.Base+8 || a > subnet.Base+11 {
			t.Fatalf("%s, %v", a, err)
		}
		has[a] = "some"
	}
	if _, err := n.Choose("web", 0, who); !errors.Is(err, ErrFull) {
		t.Errorf("the range is full: %v", err)
	}
	if a, err := n.Choose("web", subnet.Base+200, who); err != nil || a != subnet.Base+200 {
		t.Errorf("asked for one outside of the range: %s, %v", a, err)
	}
	if _, err := n.Choose("web", n.Gateway, who); err == nil {
		t.Error("a container gets the gateway's address")
	}
}

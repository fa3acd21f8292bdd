package subnet

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func prefixes(text string) []netip.Prefix { return ReadPrefixes(strings.Fields(text)) }

func newCluster(from string) Cluster {
	return Cluster{
		Range: netip.MustParsePrefix(from), Given: &Space{}, Held: &Space{}, Machines: &Space{},
		Hostname: func(id registry.MachineID) string { return string(id) },
	}
}

// demandOf asks for machine subnets for m1, m2, … and addresses for n1, n2, ….
func demandOf(subnet string, machines, names int) Demand {
	want := Demand{Name: "shop.network", Overlay: &unit.Overlay{Subnet: subnet}, Machines: map[registry.MachineID]Machine{}, Names: map[string]bool{}}
	for i := range machines {
		want.Machines[registry.MachineID(fmt.Sprint("m", i+1))] = Machine{Wants: true}
	}
	for i := range names {
		want.Names[fmt.Sprint("n", i+1)] = true
	}
	return want
}

// outline tells a network's sizes, and its texts up to their fixes.
func outline(n Network) string {
	var bits []int
	for _, b := range n.Blocks {
		bits = append(bits, b.Bits())
	}
	text, _, _ := strings.Cut(n.Problem+n.Full+n.Note, ";")
	if len(bits) == 0 {
		return text
	}
	return strings.TrimSpace(fmt.Sprintf("%v in /%d: %d slices, %d names in %d pools %s", bits, n.PieceBits, len(n.MachineSubnets), len(n.Addresses), len(n.Pools), text))
}

func TestNewNetwork(t *testing.T) {
	for _, tt := range []struct {
		name, from, subnet, others, address string
		machines, names                     int
		want                                string
	}{
		{name: "it starts with a block and a pool", want: "[21] in /24: 0 slices, 0 names in 1 pools"},
		{name: "a block has seven slices", machines: 7, names: 254, want: "[21] in /24: 7 slices, 254 names in 1 pools"},
		{name: "blocks double", machines: 30, names: 255, want: "[21 20 19] in /24: 30 slices, 255 names in 2 pools"},
		{name: "a smaller block will do", from: "10.48.0.0/20", others: "10.48.0.0/22", machines: 8, want: "[21 22] in /24: 8 slices, 0 names in 1 pools"},
		{name: "it is full before a machine goes without", from: "10.48.0.0/20", others: "10.48.0.0/21", machines: 7,
			want: "[21] in /24: 7 slices, 0 names in 1 pools the range 10.48.0.0/20 has no subnet for another machine"},
		{name: "no block has a machine's address", from: "10.48.0.0/20", others: "10.48.0.0/21", address: "10.48.9.1/32", want: "the range 10.48.0.0/20 has no space for another network"},
		{name: "a subnet may cover the range", others: "10.0.0.0/8", want: "the range 10.48.0.0/12 has no space for another network"},
		{name: "a large subnet has the usual pieces", subnet: "10.0.0.0/8", machines: 300, want: "[8] in /24: 300 slices, 0 names in 1 pools"},
		{name: "a subnet doesn't grow", subnet: "10.1.0.0/25", machines: 8, names: 15,
			want: "[25] in /28: 7 slices, 14 names in 1 pools Subnet=10.1.0.0/25 has no subnet for another machine, and no service address for n9"},
		{name: "a subnet in another", subnet: "10.1.1.0/24", others: "10.1.0.0/16", want: "Subnet=10.1.1.0/24 overlaps 10.1.0.0/16 of other.network"},
		{name: "a subnet around another", subnet: "10.1.0.0/16", others: "10.1.1.0/24", want: "Subnet=10.1.0.0/16 overlaps 10.1.1.0/24 of other.network"},
		{name: "a subnet around a machine", subnet: "10.1.0.0/16", address: "10.1.2.3/32", want: "Subnet=10.1.0.0/16 contains 10.1.2.3, the address of m9"},
		{name: "too small", subnet: "10.1.0.0/26", want: "Subnet=10.1.0.0/26 has an unsupported size"},
		{name: "loopback", subnet: "127.0.0.0/16", want: "Subnet=127.0.0.0/16 is reserved for special use"},
		{name: "IPv6", subnet: "fd00::/16", want: `Subnet="fd00::/16" is not an IPv4 network`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(DefaultRange().String())
			if tt.from != "" {
				c = newCluster(tt.from)
			}
			c.Given.Set("other.network", prefixes(tt.others)...)
			c.Machines.Set("m9", prefixes(tt.address)...)
			if got := outline(c.Plan(Network{}, demandOf(tt.subnet, tt.machines, tt.names))); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestChangedSubnet(t *testing.T) {
	const before = "[24] in /27: 1 slices, 1 names in 1 pools "
	for _, tt := range []struct {
		name, subnet string
		machine      Machine
		want         string
	}{
		{"it waits for a machine", "10.2.0.0/23", Machine{Keeps: true}, before + "Subnet=10.2.0.0/23 is not in effect yet"},
		{"so does the range", "", Machine{Wants: true}, before + "the range 10.48.0.0/12 is not in effect yet"},
		{"a bad one stops nothing", "10.2.0.1/23", Machine{Wants: true}, before + "Subnet= can't be used"},
		{"nobody has a slice", "10.2.0.0/23", Machine{}, "[23] in /26: 0 slices, 1 names in 1 pools"},
		{"a refusal doesn't hold its own fix up", "10.2.0.0/23", Machine{Wants: true, Refuses: true}, "[23] in /26: 1 slices, 1 names in 1 pools"},
	} {
		c, want := newCluster("10.48.0.0/12"), demandOf(tt.subnet, 0, 1)
		want.Machines["m1"] = tt.machine
		if got := outline(c.Plan(c.Plan(Network{}, demandOf("10.1.0.0/24", 1, 1)), want)); got != tt.want {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

func TestFreedAddressesRest(t *testing.T) {
	c, want, again := newCluster("10.48.0.0/12"), demandOf("", 0, 1), 0
	has := c.Plan(Network{}, want)
	for i := range 100 {
		freed := has.Addresses[sortedKeys(has.Addresses)[0]]
		clear(want.Names)
		has = c.Plan(has, want)
		name := fmt.Sprint("web-", i)
		want.Names[name] = true
		if has = c.Plan(has, want); has.Addresses[name] == freed {
			again++
		}
	}
	if again > 3 {
		t.Errorf("%d of 100 names got the address that had just been freed", again)
	}
}

func TestParseRange(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.0/8": "", "100.64.0.0/10": "", "192.168.16.0/20": "",
		"10.48.0.0": "is not an IPv4 network", "10.48.0.0/21": "from /8 to /20", "10.49.0.0/12": "write 10.48.0.0/12", "172.0.0.0/11": "is not private",
	} {
		if _, err := ParseRange(text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

// held reads "BLOCKS… | SLICE | POOLS… | NAME=ADDRESS…".
func held(text string) Claim {
	fields := strings.Split(text+"||", "|")
	h := &registry.HeldNetwork{Blocks: strings.Fields(fields[0]), MachineSubnet: strings.TrimSpace(fields[1]), Pools: strings.Fields(fields[2]), Addresses: map[string]string{}}
	for pair := range strings.FieldsSeq(fields[3]) {
		name, address, _ := strings.Cut(pair, "=")
		h.Addresses[name] = address
	}
	return ReadClaim(h)
}

func TestAdopt(t *testing.T) {
	const block, pool = "10.48.0.0/21|", "|10.48.0.0/24|"
	backup := Network{
		Blocks: prefixes("10.48.0.0/21"), PieceBits: 24, Pools: prefixes("10.48.0.0/24"), Range: DefaultRange(),
		MachineSubnets: map[registry.MachineID]netip.Prefix{"m2": netip.MustParsePrefix("10.48.2.0/24")},
		Addresses:      map[string]netip.Addr{"web": netip.MustParseAddr("10.48.0.1")},
	}
	const unchanged = "[10.48.0.0/21] [10.48.0.0/24] map[m2:10.48.2.0/24] map[web:10.48.0.1]"
	for _, tt := range []struct {
		name           string
		claims         []string // of m1, m2, …
		given, heldFor string   // blocks of another network, which is stale, in its record and on machines
		want           string
	}{
		{name: "nobody holds anything", want: unchanged},
		{name: "what was given since", claims: []string{"10.48.0.0/21 10.48.16.0/20|10.48.17.0/24|10.48.0.0/24 10.48.18.0/24|db=10.48.18.5"},
			want: "[10.48.0.0/21 10.48.16.0/20] [10.48.0.0/24 10.48.18.0/24] map[m1:10.48.17.0/24 m2:10.48.2.0/24] map[db:10.48.18.5 web:10.48.0.1]"},
		{name: "what runs wins", claims: []string{block + "10.48.2.0/24" + pool + "db=10.48.0.1"}, want: "[10.48.0.0/21] [10.48.0.0/24] map[m1:10.48.2.0/24] map[db:10.48.0.1]"},
		{name: "the backup decides between two machines", claims: []string{block + "10.48.2.0/24", block + "10.48.2.0/24"}, want: unchanged},
		{name: "a pool is no slice", claims: []string{block + "10.48.0.0/24", block + "10.48.2.0/24" + pool}, want: unchanged},
		{name: "the majority decides about a name", claims: []string{block + "10.48.1.0/24" + pool + "web=10.48.0.2", block + "10.48.2.0/24" + pool + "web=10.48.0.3", block + "10.48.3.0/24" + pool + "web=10.48.0.3"},
			want: "[10.48.0.0/21] [10.48.0.0/24] map[m1:10.48.1.0/24 m2:10.48.2.0/24 m3:10.48.3.0/24] map[web:10.48.0.3]"},
		{name: "it was given a subnet since", claims: []string{"10.1.0.0/25|10.1.0.16/28|10.1.0.0/28|web=10.1.0.1"}, want: "[10.1.0.0/25] [10.1.0.0/28] map[m1:10.1.0.16/28] map[web:10.1.0.1]"},
		{name: "its block has gone to another network", heldFor: "10.48.0.0/20", want: "[] [] map[] map[]"},
		{name: "it has got the block of another network", claims: []string{"10.49.0.0/21|10.49.1.0/24"}, given: "10.49.0.0/21", want: "waits"},
		{name: "which is held, too", claims: []string{"10.48.0.0/21 10.49.0.0/20|10.49.1.0/24"}, given: "10.49.0.0/21", heldFor: "10.49.0.0/21", want: unchanged},
		{name: "nonsense", claims: []string{"0.0.0.0/0|0.0.0.0/0", block + "10.48.2.0/24" + pool + "a=10.48.0.0 b=10.48.0.255 c=10.48.2.1 d/e=10.48.0.9 f=::1", block + "10.48.3.1/24", block + "10.48.3.0/32"}, want: unchanged},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, claims := newCluster("10.48.0.0/12"), map[registry.MachineID]Claim{}
			for i, text := range tt.claims {
				claims[registry.MachineID(fmt.Sprint("m", i+1))] = held(text)
			}
			c.Given.Set("other.network", prefixes(tt.given)...)
			c.Held.Set("other.network", prefixes(tt.heldFor)...)
			got := "waits"
			if n, ok := c.Adopt("shop.network", backup, claims, func(unit.Network) bool { return true }); ok {
				got = fmt.Sprint(n.Blocks, n.Pools, n.MachineSubnets, n.Addresses)
			}
			if got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

// Networks compete for a small range while machines and names come and go, and machines claim
// anything. Nothing is given twice, nobody loses an address, and the plans come to rest.
func TestPlansAreSound(t *testing.T) {
	for seed := range uint64(40) {
		r, c := rand.New(rand.NewPCG(seed, 0)), newCluster("10.48.0.0/19")
		c.Restored = seed%2 == 0
		c.Machines.Set("m1", netip.MustParsePrefix("10.48.5.5/32"))
		all := map[unit.Network]Network{}
		for range 30 {
			name := unit.Network(fmt.Sprintf("n%d.network", r.IntN(4)))
			before := all[name]
			want := randomDemand(r, name, before)
			now := before
			for range 3 { // free; give what was freed; rest
				all[name], now = now, c.Plan(now, want)
				c.Given.Set(string(name), now.Blocks...)
			}
			if !reflect.DeepEqual(all[name], now) {
				t.Fatalf("seed %d: a third plan changes %+v to %+v", seed, all[name], now)
			}
			if why := unsound(before, now, want, all); why != "" {
				t.Fatalf("seed %d: %s: %+v", seed, why, now)
			}
		}
	}
}

func randomDemand(r *rand.Rand, name unit.Network, has Network) Demand {
	want := demandOf("", r.IntN(14), []int{3, 40, 300}[r.IntN(3)])
	if want.Name = name; name == "n0.network" {
		want.Overlay.Subnet = "10.48.24.0/24"
	}
	for _, id := range sortedKeys(want.Machines) {
		m := Machine{Wants: r.IntN(4) > 0, Keeps: r.IntN(2) == 0,
			Holds: Claim{Blocks: has.Blocks, MachineSubnet: has.MachineSubnets[id]}}
		if !m.Holds.MachineSubnet.IsValid() && r.IntN(4) == 0 {
			slice := netip.MustParsePrefix(fmt.Sprintf("10.48.%d.0/24", r.IntN(40)))
			m.Holds = Claim{Blocks: append(slices.Clone(has.Blocks), widen(slice, 22)), MachineSubnet: slice}
		}
		want.Machines[id] = m
	}
	for _, name := range sortedKeys(want.Names) {
		if r.IntN(10) == 0 {
			delete(want.Names, name)
		}
	}
	if r.IntN(8) == 0 {
		want.Overlay, want.Machines = nil, nil
	}
	return want
}

func unsound(before, now Network, want Demand, all map[unit.Network]Network) string {
	blocks := prefixes("10.48.5.5/32")
	for _, n := range all {
		blocks = append(blocks, n.Blocks...)
	}
	var addresses []netip.Prefix
	for name, a := range now.Addresses {
		if last := a.As4()[3] & (1<<(32-now.PieceBits) - 1); last == 0 || int(last) == 1<<(32-now.PieceBits)-1 || !want.Names[name] {
			return name + " should not have " + a.String()
		}
		addresses = append(addresses, netip.PrefixFrom(a, 32))
	}
	if !fit(blocks, blocks) || !fit(slices.AppendSeq(slices.Clone(now.Pools), maps.Values(now.MachineSubnets)), now.Blocks) || !fit(addresses, now.Pools) {
		return "an address is given twice, or lies outside"
	}
	excused := now.Problem+now.Full != "" || want.Overlay == nil
	for name := range want.Names {
		if a, had := before.Addresses[name]; want.Overlay != nil && had && a != now.Addresses[name] || !now.Addresses[name].IsValid() && !excused {
			return name + " has lost its address, or has none"
		}
	}
	for id, m := range want.Machines {
		p, had := before.MachineSubnets[id]
		_, has := now.MachineSubnets[id]
		if kept := had && (m.Wants || m.Keeps); kept && p != now.MachineSubnets[id] || !kept && has != m.Wants &&
			(has || !excused) {
			return string(id) + " has the wrong slice"
		}
	}
	return ""
}

// fit says that prefixes lie in others, and don't overlap.
func fit(all, in []netip.Prefix) bool {
	for i, p := range all {
		if slices.ContainsFunc(all[:i], p.Overlaps) || !slices.ContainsFunc(in, func(outer netip.Prefix) bool { return contains(outer, p) }) {
			return false
		}
	}
	return true
}

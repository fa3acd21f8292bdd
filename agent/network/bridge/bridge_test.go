package bridge

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// ownNetwork gives the test a network namespace of its own, which its thread
// keeps until both end.
func ownNetwork(t *testing.T) {
	t.Helper()
	needs.Root(t)
	runtime.LockOSThread()
	must(t, unix.Unshare(unix.CLONE_NEWNET))
}

func nft(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	cmd := exec.Command("nft", args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("nft %s: %v\n%s%s", strings.Join(args, " "), err, out, stdin)
	}
	return string(out)
}

func someRules(others network.Others) network.Ruleset {
	return network.Rules(network.State{Subnet: network.Subnets()[0], Routers: []string{"eth7"}}, others, []network.Record{
		{ID: "a", Address: 10<<24 | 86<<16 | 2, Ports: []network.Forward{{Port: 8080, Protocol: "tcp", Inside: 80}, {Port: 53, Protocol: "udp", Inside: 5353}}},
		{ID: "b", Address: 10<<24 | 86<<16 | 3, Ports: []network.Forward{{Address: 127<<24 | 1, Port: 8081, Protocol: "tcp", Inside: 80}}},
	})
}

// withNetworks adds two named networks and two overlay networks to rules, one of each without a way out.
func withNetworks(r network.Ruleset) network.Ruleset {
	r.Nets = []network.Named{
		{ID: "1", Link: "nsr1", Subnet: network.Prefix{Base: 10<<24 | 87<<16, Bits: 24}, Subnet6: "fd00:1::/64"},
		{ID: "2", Link: "nsr2", Subnet: network.Prefix{Base: 10<<24 | 87<<16 | 1<<8, Bits: 24}, Subnet6: "fd00:2:8000::/33", Internal: true},
		slice("shop.network", "10.48.0.0/24", false, "10.48.0.0/21", "10.48.16.0/20"),
		slice("back.network", "10.48.8.0/24", true, "10.48.8.0/21"),
	}
	r.Open = []network.OpenPort{{Address: 10<<24 | 48<<16 | 9, Protocol: "tcp", Port: 80}}
	return r
}

// TestRulesForIPv6 is TestRulesAreWhatIsWritten for IPv6.
func TestRulesForIPv6(t *testing.T) {
	ownNetwork(t)
	r := withNetworks(someRules(network.LeaveOthers))
	nft(t, r.String6(), "-f", "-")
	list := func() string { return nft(t, "", "list", "table", "ip6", network.Table) }
	want := list()
	nft(t, "", "flush", "ruleset")
	must(t, apply6(r, false))
	if got := sealChain.ReplaceAllString(list(), ""); strings.ReplaceAll(got, "\n", "") != strings.ReplaceAll(want, "\n", "") {
		t.Errorf("in the kernel there is\n%s\nwant\n%s", got, want)
	}
}

var sealChain = regexp.MustCompile(`(?s)\n\tchain seal-[0-9a-f]{16} \{\n\t\}\n`)

// TestRulesAreWhatIsWritten: what goes into the kernel by netlink is what nft(8)
// makes of the ruleset as it is written.
func TestRulesAreWhatIsWritten(t *testing.T) {
	for _, others := range []network.Others{network.LeaveOthers, network.AskForOthers, network.DropOthers} {
		t.Run(fmt.Sprint(others), func(t *testing.T) {
			ownNetwork(t)
			k, err := open()
			must(t, err)
			defer k.close()
			_, err = k.makeProbeLink()
			must(t, err)
			r := withNetworks(someRules(others))
			nft(t, r.String(), "-f", "-")
			list := func() string { return nft(t, "", "list", "table", "ip", network.Table) }
			want := list()
			nft(t, "", "flush", "ruleset")
			must(t, apply(r, false))
			got := list()
			if !sealChain.MatchString(got) {
				t.Errorf("no seal in\n%s", got)
			}
			if got = sealChain.ReplaceAllString(got, ""); strings.ReplaceAll(got, "\n", "") != strings.ReplaceAll(want, "\n", "") {
				t.Errorf("in the kernel there is\n%s\nwant\n%s", got, want)
			}
		})
	}
}

// TestApplyOnlyWhenNeeded: the table that is there already stays, one that was
// flushed or changed is made again.
func TestApplyOnlyWhenNeeded(t *testing.T) {
	ownNetwork(t)
	handles := func() string { return nft(t, "", "-a", "list", "ruleset") }
	must(t, apply(someRules(network.DropOthers), false))
	first := handles()
	if err := apply(someRules(network.DropOthers), false); err != nil || handles() != first {
		t.Errorf("the same rules were made again: %v", err)
	}
	if err := apply(someRules(network.DropOthers), true); err != nil || handles() == first {
		t.Errorf("the same rules were not made again: %v", err)
	}
	nft(t, "", "flush", "ruleset")
	if err := apply(someRules(network.DropOthers), false); err != nil || handles() == "" {
		t.Errorf("a flushed table stays so: %v", err)
	}
	if err := apply(someRules(network.LeaveOthers), false); err != nil || handles() == first {
		t.Errorf("other rules: %v", err)
	}
	for range 2 {
		if err := remove(); err != nil || handles() != "" {
			t.Errorf("removed: %v, %s", err, handles())
		}
	}
}

// TestManyPorts: a message to the kernel has a size limit.
func TestManyPorts(t *testing.T) {
	ownNetwork(t)
	c := network.Record{ID: "a", Address: 10<<24 | 86<<16 | 2}
	for port := range uint16(4096) {
		c.Ports = append(c.Ports, network.Forward{Port: 10000 + port, Protocol: "tcp", Inside: port + 1})
	}
	must(t, apply(network.Rules(network.State{Subnet: network.Subnets()[0]}, network.LeaveOthers, []network.Record{c}), false))
	if n := strings.Count(nft(t, "", "list", "map", "ip", network.Table, "ports"), "tcp . "); n != len(c.Ports) {
		t.Errorf("%d of %d ports", n, len(c.Ports))
	}
}

// TestManyNetworks: so have the kernel's answers to it.
func TestManyNetworks(t *testing.T) {
	ownNetwork(t)
	r := network.Ruleset{Subnet: network.Subnets()[0]}
	for i := range network.Address(100) {
		block := network.Prefix{Base: 10<<24 | 48<<16 + i<<11, Bits: 21}
		r.Nets = append(r.Nets, network.Overlay(block.String(), network.Prefix{Base: block.Base, Bits: 24}, []network.Prefix{block}, false, 1420))
	}
	r.Nets[0].Ingress = true
	must(t, apply(r, false))
	if last := r.Nets[len(r.Nets)-1].Link; !strings.Contains(nft(t, "", "list", "chain", "ip", network.Table, "passing"), last) {
		t.Errorf("there is no rule for %s", last)
	}
}

func TestCheck(t *testing.T) {
	needs.Root(t)
	if err := Check(); err != nil {
		t.Error(err)
	}
}

// TestAnotherLinkOfTheName isn't taken for the bridge, nor removed.
func TestAnotherLinkOfTheName(t *testing.T) {
	ownNetwork(t)
	if out, err := exec.Command("ip", "link", "add", network.Bridge, "type", "veth", "peer", "name", "other").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	k, err := open()
	must(t, err)
	defer k.close()
	err = k.makeBridge(network.State{Subnet: network.Subnets()[0], MTU: 1500})
	if !golden.Matches(t, err, "link-of-that-name-veth") || errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v", err)
	}
	if err := k.dismantle(network.State{}, nil); err != nil {
		t.Error(err)
	}
	if _, err := k.links.LinkByName(network.Bridge); err != nil {
		t.Errorf("it is removed: %v", err)
	}
}

// TestAddressesGoTogether: a container doesn't get an address whose IPv6 one somebody
// asked for.
func TestAddressesGoTogether(t *testing.T) {
	n := network.Named{ID: "1", Name: "shop", Subnet: network.Prefix{Base: 10<<24 | 87<<16, Bits: 29}, Gateway: 10<<24 | 87<<16 | 1, Subnet6: "fd00:1::/64", Gateway6: "fd00:1::1"}
	live := []network.Record{{ID: "a", Name: "web", Endpoints: []network.Endpoint{{Network: "1", Address: n.Subnet.Base + 2, IPv6: "fd00:1::5"}}}}
	for range 3 { // 3, 4 and 6 of 1 to 6
		w := Request{Name: "db", Joins: []Join{{Network: "shop"}}}
		ends, err := w.endpoints([]network.Named{n}, live)
		must(t, err)
		if last := ends[0].Address - n.Subnet.Base; ends[0].IPv6 != fmt.Sprintf("fd00:1::%d", uint32(last)) || last == 5 {
			t.Errorf("got %s and %s", ends[0].Address, ends[0].IPv6)
		}
		live = append(live, network.Record{ID: "b", Name: "db", Endpoints: ends})
	}
	if _, err := (Request{Name: "db", Joins: []Join{{Network: "shop"}}}).endpoints([]network.Named{n}, live); !errors.Is(err, network.ErrFull) {
		t.Errorf("all are taken: %v", err)
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

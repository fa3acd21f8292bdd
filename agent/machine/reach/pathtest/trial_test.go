package pathtest

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/agent/network/firewall/active"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/network/reach"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func TestALossNeedsAWorkingMachine(t *testing.T) {
	play := func(outcomes string) func() error {
		return func() error {
			next := outcomes[0]
			outcomes = outcomes[1:]
			return map[byte]error{'-': os.ErrDeadlineExceeded, 'r': unix.EHOSTUNREACH, 'x': os.ErrProcessDone}[next]
		}
	}
	for _, row := range []struct {
		name, container, machine string
		want                     verdict
	}{
		{"an answer", "+", "+", open},
		{"a late answer", "-r+", "+++", open},
		{"dropped", "---", "++++", blocked},
		{"rejected", "rrr", "++++", blocked},
		{"the other side is dead", "", "-", unknown},
		{"it dies during the last try", "---", "+++-", unknown},
		{"the container ends", "--x", "+++", unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := judge(t.Context(), play(row.container), play(row.machine)); got != row.want {
				t.Errorf("%s: got %v, want %v", row.name, got, row.want)
			}
		})
	}
}

func TestClosedPortsAreFoundAndOpened(t *testing.T) {
	needs.Root(t)
	const nft = `nft 'table inet own { chain deny { th dport 7427 reject; }; chain in { type filter hook input priority 0; jump deny; }; }'`
	const iptables = `$p -N deny; $p -A INPUT -j deny; $p -A deny -p udp --dport 7427 -j DROP; $p -A deny -p tcp --dport 7427 -j REJECT --reject-with tcp-reset`
	for _, row := range []struct {
		program        firewall.Program
		address, rules string
	}{
		{firewall.Nftables, "127.0.0.1", nft}, {firewall.Nftables, "::1", nft},
		{firewall.Iptables, "127.0.0.1", iptables}, {firewall.Ip6tables, "::1", iptables}, {firewall.IptablesLegacy, "127.0.0.1", iptables},
	} {
		t.Run(string(row.program)+" "+row.address, func(t *testing.T) {
			t.Setenv("XTABLES_LOCKFILE", t.TempDir()+"/lock")
			runtime.LockOSThread()
			ns, err := netns.New()
			must(t, err)
			defer ns.Close()
			sh(t, "ip link set lo up; p="+string(row.program)+"; "+row.rules)
			sh(t, `nft 'table inet harmless { chain in { type filter hook input priority 0; }; }; table inet nsrun { chain in { type filter hook input priority 0; tcp dport 1 drop; }; }'`)
			own := netip.MustParseAddr(row.address)
			var ports []firewall.Port
			for _, number := range []uint16{7424, 7427} {
				l, err := net.Listen("tcp", netip.AddrPortFrom(own, number).String())
				must(t, err)
				defer l.Close()
				ports = append(ports, firewall.Port{Number: number, Protocol: "tcp"}, firewall.Port{Number: number, Protocol: "udp"})
			}
			witness := (&visitor{ns: ns}).witness(t.Context())
			closed, _, err := closedPorts(own, own, ports, witness)
			if err != nil || portList(closed) != "7427/tcp, 7427/udp" {
				t.Fatalf("closed: %v, %v", closed, err)
			}
			refuse := func(reach.Callback) (reach.Called, error) { return reach.Called{}, errors.New("refused") }
			if closed, _, err := closedPorts(own, own, ports, refuse); err == nil {
				t.Errorf("without a witness there is a result: %v", closed)
			}
			filters, err := active.At(t.Context(), active.Input, own.Is6())
			if err != nil || len(filters) != 1 || filters[0].Program != row.program {
				t.Fatalf("filters: %v, %v", filters, err)
			}
			sh(t, filters.OpenPorts(closed))
			if closed, _, err := closedPorts(own, own, ports, witness); err != nil || len(closed) > 0 {
				t.Errorf("closed after the fix: %v, %v", closed, err)
			}
		})
	}
}

func TestResultsInWords(t *testing.T) {
	api, ufw := firewall.Cluster().Ports[:1], firewall.Filters{{Program: firewall.UFW}}
	two := append(firewall.Filters{{Program: firewall.IptablesLegacy}}, ufw...)
	for _, row := range []struct {
		name            string
		results         results
		faults, warning string // a part of the fixes
	}{
		{"a firewall elsewhere", results{portsTried: true, closed: api}, "provider", ""},
		{"unreadable rules", results{portsTried: true, closed: api, rulesErr: errors.New("no module")}, "no module", ""},
		{"two firewalls", results{portsTried: true, closed: api, portFilters: two}, "ACCEPT && ufw allow 7421/tcp #", ""},
		{"a single machine needs no port of the cluster", results{alone: true, portsTried: true, closed: api, portFilters: ufw}, "", "ufw allow"},
		{"one of two networks", results{forward: ufw, paths: []path{{"nsrun0", toMachines, open}, {"nso-0a300000", toMachines, blocked}}}, "in on nso-+", ""},
		{"no verdict", results{forward: ufw, paths: []path{{"nsrun0", toMachines, unknown}}}, "", ""},
		{"a published port behind a firewall", results{input: ufw, published: []string{"5432/tcp"}}, "", "127.0.0.1"},
		{"and without one", results{published: []string{"5432/tcp"}}, "", ""},
	} {
		row.results.order.Cluster = api
		report, faults, warnings := row.results.report(), "", ""
		for _, f := range report.Faults {
			faults += f.Fix
		}
		for _, f := range report.Warnings {
			warnings += f.Fix
		}
		has := func(text, part string) bool { return strings.Contains(text, part) && (text == "") == (part == "") }
		if !has(faults, row.faults) || !has(warnings, row.warning) || len(report.Passed) > 0 {
			t.Errorf("%s: got %+v", row.name, report)
		}
	}
}

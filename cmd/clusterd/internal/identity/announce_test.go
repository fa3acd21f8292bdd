package identity

import (
	"log/slog"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
)

// behindNAT moves the test into the network of a machine that has announced 203.0.113.5.
func behindNAT(t *testing.T) {
	needs.Root(t)
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	const script = `ip link add one type veth peer two; for l in lo one two; do ip link set $l up; done
		ip address add 192.168.0.2/24 dev one; ip address add 10.1.0.2/24 dev two; ip address add fd00::2/64 dev two nodad
		ip address add 203.0.113.5/32 dev lo scope host label lo:clusterd; ip address add 203.0.113.9/32 dev lo`
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestAnnouncedAddressAtAStart(t *testing.T) {
	behindNAT(t)
	const plain, translated = "192.168.0.2", "203.0.113.5 192.168.0.2"
	for _, row := range []struct {
		name, was, address, announce, want string
		moved                              bool
	}{
		{"no NAT", plain, "", "", plain, false},
		{"the setting is new", plain, "", "203.0.113.5", translated, true},
		{"it is remembered", translated, "", "", translated, false},
		{"it is repeated", translated, "one", "203.0.113.5", translated, false},
		{"in the notation of IPv6", translated, "", "::ffff:203.0.113.5", translated, false},
		{"a new public address", translated, "", "203.0.113.6", "203.0.113.6 192.168.0.2", true},
		{"a new private address", "203.0.113.5 192.168.0.77", "", "", translated, false},
		{"another interface", translated, "two", "", "203.0.113.5 10.1.0.2", false},
		{"it is switched off", translated, "", "no", plain, true},
		{"an interface has it", translated, "", "10.1.0.2", "10.1.0.2", true},
		{"an interface has it, of IPv6", plain, "", "fd00::2", "fd00::2", true},
		{"the administrator has put it on lo", plain, "", "203.0.113.9", "203.0.113.9 192.168.0.2", true},
		{"the identity lacks the private address", "203.0.113.5", "", "203.0.113.5", translated, false},
	} {
		id := Identity{Network: "192.168.0.0/24", Bootstrap: true}
		id.Address, id.Private, _ = strings.Cut(row.was, " ")
		id.APIs = []string{id.HostPort(7421)}
		c := config.Config{DataDir: t.TempDir(), Address: row.address, AnnounceAddress: row.announce}
		if err := Write(c.DataDir, &id); err != nil {
			t.Fatal(err)
		}
		if err := id.SettleAddress(t.Context(), c, slog.New(slog.DiscardHandler)); err != nil || id.Moved != row.moved {
			t.Errorf("%s: moved is %t: %v", row.name, id.Moved, err)
		}
		stored, err := Read(c.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(stored.Address + " " + stored.Private); got != row.want || stored.APIs[0] != stored.HostPort(7421) {
			t.Errorf("%s: got %s with the API %s, want %s", row.name, got, stored.APIs, row.want)
		}
	}
}

func TestAnnouncedAddressesThatCantWork(t *testing.T) {
	behindNAT(t)
	for _, row := range []struct{ address, announce, want string }{
		{"one", "2001:db8::5", "IPv4 only"},
		{"fd00::2", "203.0.113.5", "IPv4 only"},
		{"203.0.113.5", "203.0.113.5", "leave Address= out"},
		{"203.0.113.5", "", "--announce-address 203.0.113.5"}, // lo has it from a former cluster
		{"203.0.113.6", "", "--announce-address 203.0.113.6"},
	} {
		_, err := New(config.Config{DataDir: t.TempDir(), Address: row.address, AnnounceAddress: row.announce}, false)
		if err == nil || !strings.Contains(err.Error(), row.want) {
			t.Errorf("%+v: got %v", row, err)
		}
	}
}

func TestOnlyTheSameMachineJoinsAgainWithItsPublicAddress(t *testing.T) {
	behindNAT(t)
	own, err := machine.ID("")
	if err != nil {
		t.Fatal(err)
	}
	for former, want := range map[registry.MachineID]string{own: "203.0.113.5", "original": "192.168.0.2"} {
		c := config.Config{DataDir: t.TempDir()}
		if err := Write(c.DataDir, &Identity{Machine: former, Address: "203.0.113.5", Private: "192.168.0.2"}); err != nil {
			t.Fatal(err)
		}
		if id, err := New(c, true); err != nil || id.Address != want {
			t.Errorf("after %s: got %+v, %v; want %s", former, id, err, want)
		}
	}
}

func TestValuesOfAnnounceAddress(t *testing.T) {
	for _, good := range []string{"", "no", "203.0.113.5", "10.0.0.5", "2001:db8::5"} {
		if err := CheckAnnounced(good); err != nil {
			t.Error(err)
		}
	}
	for _, bad := range strings.Fields("yes eth0 a.example.org 203.0.113.5:7421 203.0.113.0/24 0.0.0.0 127.0.0.1 224.0.0.1 fe80::1 2001:db8::5%eth0") {
		if CheckAnnounced(bad) == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

func TestACloneThatJoinsCanCallItsOriginal(t *testing.T) {
	behindNAT(t)
	own, err := machine.ID("")
	must(t, err)
	for _, former := range []registry.MachineID{own, "original"} {
		c := config.Config{DataDir: t.TempDir()}
		must(t, Write(c.DataDir, &Identity{Machine: former, Address: "203.0.113.5", Private: "192.168.0.2"}))
		_, err := New(c, true)
		must(t, err)
		if ip, err := announced.Current(); err != nil || ip.IsValid() != (former == own) {
			t.Errorf("after %s, lo has %v: %v", former, ip, err)
		}
	}
}

func TestThePrivateSideNamesItsOwnNetworkCard(t *testing.T) {
	behindNAT(t)
	must(t, exec.Command("sh", "-ec", "ip link set one address 02:00:00:00:00:01; ip link set two address 02:00:00:00:00:02").Run())
	for _, want := range []string{"192.168.0.2 02:00:00:00:00:01", "10.1.0.2 02:00:00:00:00:02", "10.9.9.9"} {
		if got, err := announced.Inside(strings.Fields(want)[0]); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

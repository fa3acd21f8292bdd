package announced

import (
	"errors"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// ownNetwork moves the test into a network namespace with one private address.
func ownNetwork(t *testing.T) {
	needs.Root(t)
	runtime.LockOSThread()
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	sh(t, `ip link add eth0 type veth peer far; for l in lo eth0 far; do ip link set $l up; done
		ip address add 192.168.0.2/24 dev eth0; ip route add default via 192.168.0.1`)
}

func TestSetChangesOnlyItsOwnAddress(t *testing.T) {
	ownNetwork(t)
	sh(t, "ip address add 203.0.113.9/32 dev lo")
	for _, step := range []struct{ name, set, current, onLoopback string }{
		{"nothing to remove", "", "", "127.0.0.1/8 203.0.113.9/32"},
		{"the first", "203.0.113.5", "203.0.113.5", "127.0.0.1/8 203.0.113.5/32 203.0.113.9/32"},
		{"the same again", "203.0.113.5", "203.0.113.5", "127.0.0.1/8 203.0.113.5/32 203.0.113.9/32"},
		{"another replaces it", "203.0.113.6", "203.0.113.6", "127.0.0.1/8 203.0.113.6/32 203.0.113.9/32"},
		{"the administrator has added it", "203.0.113.9", "", "127.0.0.1/8 203.0.113.9/32"},
		{"and keeps it", "", "", "127.0.0.1/8 203.0.113.9/32"},
	} {
		ip, _ := netip.ParseAddr(step.set)
		must(t, Set(ip))
		want, _ := netip.ParseAddr(step.current)
		if got, err := Current(); err != nil || got != want {
			t.Errorf("%s: current is %v, %v", step.name, got, err)
		}
		if got := sh(t, "ip -o -4 address show lo | awk '{ print $4 }' | sort"); got != step.onLoopback {
			t.Errorf("%s: lo has %s, want %s", step.name, got, step.onLoopback)
		}
	}
}

// A provider drops packets that leave with the public address.
func TestTheAddressIsNeverASource(t *testing.T) {
	ownNetwork(t)
	must(t, Set(netip.MustParseAddr("203.0.113.5")))
	if route := sh(t, "ip route get 203.0.113.6"); !strings.Contains(route, "src 192.168.0.2") {
		t.Errorf("to a neighbour of the public address: %s", route)
	}
	if route := sh(t, "ip address flush eth0; ip route add default dev eth0; ip route get 203.0.113.6"); strings.Contains(route, "203.0.113.5") {
		t.Errorf("without the private address: %s", route)
	}
}

func TestListenServesBothAddressesAndNoOther(t *testing.T) {
	ownNetwork(t)
	const private, public, port = "192.168.0.2", "203.0.113.5", 7421
	dial := func(host string) (net.Conn, error) {
		return net.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	}
	if _, err := Listen(private, public, port); !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Fatalf("before the address is set: %v", err)
	}
	must(t, Set(netip.MustParseAddr(public)))
	for range 2 { // neither the failure nor Close keeps a port
		l, err := Listen(private, public, port)
		must(t, err)
		for _, host := range []string{private, public, public, private} {
			out, err := dial(host)
			must(t, err)
			in, err := l.Accept()
			must(t, err)
			if in.LocalAddr().String() != out.RemoteAddr().String() {
				t.Errorf("called %s, and accepted at %s", out.RemoteAddr(), in.LocalAddr())
			}
			must(t, errors.Join(out.Close(), in.Close()))
		}
		if _, err := dial("127.0.0.1"); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("at another address: %v", err)
		}
		waiting, err := dial(public)
		must(t, err)
		must(t, l.Close())
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("a connection that was not accepted stays open")
		}
		waiting.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	}
}

package asker

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestSetOfACgroup(t *testing.T) {
	s := Sets{Dir: t.TempDir(), Cgroups: t.TempDir()}
	for service, set := range map[string]string{"s-web.service": "s", "t-api@1.service": "t"} {
		if err := os.Symlink(set, filepath.Join(s.Dir, service)); err != nil {
			t.Fatal(err)
		}
	}
	for cgroup, want := range map[string]string{
		"system.slice/s-web.service":                         "s",
		"system.slice/s-web.service/.control":                "s",
		"system.slice/s-web.service/payload/t-api@1.service": "s",
		"t.slice/t-api.slice/t-api@1.service":                "t",
		"system.slice/web.service":                           "",
		"system.slice/web.service/s-web.service":             "",
		"system.slice":                                       "",
	} {
		var info syscall.Stat_t
		dir := filepath.Join(s.unified(), cgroup)
		if err := errors.Join(os.MkdirAll(dir, 0o755), syscall.Stat(dir, &info)); err != nil {
			t.Fatal(err)
		}
		if got := s.search(s.unified(), "", info.Ino); got != want {
			t.Errorf("%s: got %q, want %q", cgroup, got, want)
		}
	}
}

func TestKernelKnowsTheCgroupOfASocket(t *testing.T) {
	from := netip.MustParseAddr("127.0.58.1")
	for _, c := range []struct {
		network, bound string
		found          bool
	}{
		{"udp4", "127.0.58.1:0", true},
		{"udp4", ":0", true}, // as musl's
		{"udp", ":0", true},  // of both families
		{"udp4", "127.0.58.2:0", false},
	} {
		conn, err := net.ListenPacket(c.network, c.bound)
		if err != nil {
			t.Fatal(err)
		}
		id := cgroupOf("udp", netip.AddrPortFrom(from, conn.LocalAddr().(*net.UDPAddr).AddrPort().Port()))
		if conn.Close(); (id != 0) != c.found {
			t.Errorf("%+v: cgroup %d", c, id)
		}
	}
}

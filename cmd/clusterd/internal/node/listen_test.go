package node

import (
	"fmt"
	"net"
	"os"
	"os/user"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

// A port that is taken, and an address that is not this machine's, are said
// with what to do about them.
func TestListenNamesTheFix(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	for _, c := range []struct {
		name, address string
		port          int
		want          string
	}{
		{"the port is another program's", "127.0.0.1", port, "listen for the gate: another program has port"},
		{"the fix is named", "127.0.0.1", port, "or set GatePort= to another port"},
		{"the address is another machine's", "192.0.2.1", port, "listen for the gate: this machine has no address 192.0.2.1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, err := listen("the gate", "GatePort", &identity.Identity{Address: c.address}, c.port)
			if err == nil {
				l.Close()
				t.Fatalf("listens, want %q", c.want)
			}
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

// All ports are tried before clusterd says that it is ready.
func TestCheckPortsTriesAll(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, c := range []struct {
		key  string
		take func(*config.Config) *int
	}{
		{"GatePort", func(c *config.Config) *int { return &c.GatePort }},
		{"PeerPort", func(c *config.Config) *int { return &c.PeerPort }},
		{"GossipPort", func(c *config.Config) *int { return &c.GossipPort }},
	} {
		t.Run(c.key, func(t *testing.T) {
			conf := config.Config{DataDir: t.TempDir(), GatePort: storetest.FreePort(), PeerPort: storetest.FreePort(), GossipPort: storetest.FreePort()}
			id := &identity.Identity{Address: "127.0.0.1", Bootstrap: true}
			if err := checkPorts(conf, id); err != nil {
				t.Fatalf("with free ports: %v", err)
			}
			*c.take(&conf) = taken.Addr().(*net.TCPAddr).Port
			if err := checkPorts(conf, id); err == nil || !strings.Contains(err.Error(), c.key+"=") {
				t.Errorf("%v, want an error that names %s=", err, c.key)
			}
		})
	}
}

// The socket and the identity are only for root, and for those whom root lets in.
func TestFilesAreNobodyElses(t *testing.T) {
	conf := config.Config{RunDir: t.TempDir()}
	l, err := listenLocal(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	data := t.TempDir()
	if err := identity.Write(data, &identity.Identity{Cluster: "c1"}); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]os.FileMode{conf.Socket(): 0o660, identity.Path(data): 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v, want mode %v", path, info, err, want)
		}
	}
}

// The socket is its group's, and everybody's only where that is said.
func TestLocalSocketsOwner(t *testing.T) {
	needs.Root(t)
	for _, c := range []struct {
		config config.Config
		want   string
	}{
		{config.Config{}, "-rw-rw---- root"},
		{config.Config{SocketGroup: "adm"}, "-rw-rw---- adm"},
		{config.Config{SocketGroup: "adm", SocketPublic: true}, "-rw-rw-rw- adm"},
	} {
		c.config.RunDir = t.TempDir()
		conf := c.config
		l, err := listenLocal(conf)
		if err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(conf.Socket())
		if err != nil {
			t.Fatal(err)
		}
		g, err := user.LookupGroupId(fmt.Sprint(info.Sys().(*syscall.Stat_t).Gid))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm().String() + " " + g.Name; got != c.want {
			t.Errorf("SocketGroup=%s SocketPublic=%v: %s, want %s", c.config.SocketGroup, c.config.SocketPublic, got, c.want)
		}
		l.Close()
	}
}

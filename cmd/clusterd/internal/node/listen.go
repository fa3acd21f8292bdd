package node

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// listen opens one of clusterd's TCP ports. The error says what to do about a
// port that is taken and an address that this machine doesn't have.
func listen(what, key string, id *identity.Identity, port int) (net.Listener, error) {
	l, err := announced.Listen(id.ListenAddress(), id.Address, port)
	if err != nil {
		return nil, listenError(what, key, id.ListenAddress(), port, err)
	}
	return l, nil
}

func listenError(what, key, address string, port int, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("listen for %s: another program has port %d of %s; end it (ss -lntup 'sport = :%d' shows it), or set %s= to another port on all machines",
			what, port, address, port, key)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("listen for %s: this machine has no address %s, by which the cluster knows it; give it that address again (ip address shows its addresses), or change Address= in clusterd.conf",
			what, address)
	}
	return fmt.Errorf("listen for %s: %w", what, err)
}

// checkPorts finds out before this machine says that it is ready whether it can
// have the ports that are opened later. Only control machines have a gate and,
// with embedded etcd, a member.
func checkPorts(c config.Config, id *identity.Identity) error {
	type port struct {
		what, key string
		number    int
	}
	ports := []port{{"gossip", "GossipPort", c.GossipPort}}
	member := id.Bootstrap || etcd.Initialised(c.EtcdDir())
	if member || c.Control {
		ports = append(ports, port{"the gate", "GatePort", c.GatePort})
	}
	if member && !c.Control {
		ports = append(ports, port{"the etcd member", "PeerPort", c.PeerPort})
	}
	for _, p := range ports {
		l, err := listen(p.what, p.key, id, p.number)
		if err != nil {
			return err
		}
		l.Close()
	}
	packets, err := net.ListenPacket("udp", id.ListenHostPort(c.GossipPort))
	if err != nil {
		return listenError("gossip", "GossipPort", id.ListenAddress(), c.GossipPort, err)
	}
	return packets.Close()
}

// listenLocal makes the socket that clusterctl on this machine uses. Its owner and mode
// say who may do what there.
func listenLocal(c config.Config) (*net.UnixListener, error) {
	mode := os.FileMode(0o660)
	if c.SocketPublic {
		mode = 0o666
	}
	gid := 0
	if c.SocketGroup != "" {
		var err error
		if gid, err = config.GroupID(c.SocketGroup); err != nil {
			return nil, fmt.Errorf("listen locally: SocketGroup=: %w", err)
		}
	}
	return listenUnix(c.Socket(), gid, mode)
}

// listenUnix makes a socket in place of one that a crashed clusterd left.
func listenUnix(path string, gid int, mode os.FileMode) (*net.UnixListener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("listen locally: %w", err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("listen locally: %w", err)
	}
	// Nobody else can use the socket, from the first moment on, whatever umask
	// clusterd was started with.
	before := syscall.Umask(0o117)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	syscall.Umask(before)
	if err != nil {
		return nil, fmt.Errorf("listen locally: %w", err)
	}
	if gid != 0 {
		err = os.Chown(path, -1, gid)
	}
	return l, errors.Join(err, os.Chmod(path, mode))
}

// NamesSocket is where clusterd answers where names lead, in RunDir; namesFile is there for
// containers, and namesKept in the directory of the server.
const (
	NamesSocket = "names.sock"
	NamesFile   = "resolv.conf"
	NamesKept   = "names.json"
)

package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/thread"
)

// The network is the same in every lab: each has a namespace to itself.
const (
	bridgeName   = "lab0"
	gateway      = "10.77.0.1"
	prefixBits   = 24
	firstMachine = 10 // machine i is 10.77.0.(10+i)
	machinesMax  = 200

	registryName = "registry.lab"
	registryPort = "5000"
	// RegistryAddress is where machines of any lab find their registry.
	RegistryAddress = registryName + ":" + registryPort
)

func addressOf(index int) string   { return fmt.Sprintf("10.77.0.%d", firstMachine+index) }
func linkOf(machine string) string { return "v-" + machine }
func hardwareOf(index int) net.HardwareAddr {
	// Fixed, so that a machine that boots again is found under the address its
	// neighbours remember.
	return net.HardwareAddr{0x02, 0x77, 0x4c, 0, 0, byte(index)}
}

func linkAddress(address string) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(address), Mask: net.CIDRMask(prefixBits, 32)}}
}

// inNetns runs f in the network namespace at path.
func inNetns(path string, f func() error) error {
	return thread.Run(func() error {
		if err := enterNetns(path); err != nil {
			return err
		}
		return f()
	})
}

// enterNetns moves the present thread into the network namespace at path.
func enterNetns(path string) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("enter network namespace %s: %w", path, err)
	}
	defer unix.Close(fd)
	if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter network namespace %s: %w", path, err)
	}
	return nil
}

// makeNetwork makes the lab's network namespace and the bridge in it.
func (p places) makeNetwork() error {
	if err := makeNetns(p.netnsPath()); err != nil {
		return err
	}
	return inNetns(p.netnsPath(), makeBridge)
}

// makeNetns makes a network namespace that lasts while it is mounted at path.
func makeNetns(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0o444)
	if err != nil {
		return fmt.Errorf("name network namespace: %w", err)
	}
	f.Close()
	err = thread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
	})
	if err != nil {
		return fmt.Errorf("make network namespace: %w", err)
	}
	return nil
}

func makeBridge() error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = bridgeName
	attrs.HardwareAddr = hardwareOf(0)
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil {
		return fmt.Errorf("make bridge: %w", err)
	}
	return bringUp(bridgeName, gateway)
}

// bringUp gives a link of this thread's namespace its address and sets it up,
// and the loopback too.
func bringUp(name, address string) error {
	for _, n := range []string{"lo", name} {
		link, err := netlink.LinkByName(n)
		if err != nil {
			return fmt.Errorf("find link %s: %w", n, err)
		}
		if n == name {
			if err := netlink.AddrReplace(link, linkAddress(address)); err != nil {
				return fmt.Errorf("give %s the address %s: %w", n, address, err)
			}
		}
		if err := netlink.LinkSetUp(link); err != nil {
			return fmt.Errorf("set link %s up: %w", n, err)
		}
	}
	return nil
}

// connect lays the cable between the bridge and the machine whose process 1
// is pid; inside, it is eth0.
func (p places) connect(r record, pid int) error {
	if err := p.onLink(r.Name, netlink.LinkDel); err != nil {
		return fmt.Errorf("remove old link: %w", err)
	}
	if r.Routed {
		return p.connectRouted(r, pid)
	}
	return p.layCable(r, &netlink.Veth{PeerName: "eth0", PeerNamespace: netlink.NsPid(pid)})
}

// layCable plugs a machine's cable into its bridge. veth says where the other end is.
func (p places) layCable(r record, veth *netlink.Veth) error {
	return inNetns(p.netnsPath(), func() error {
		bridge, err := netlink.LinkByName(r.bridge())
		if err != nil {
			return fmt.Errorf("find the lab's bridge: %w", err)
		}
		attrs := netlink.NewLinkAttrs()
		attrs.Name = linkOf(r.Name)
		attrs.MasterIndex = bridge.Attrs().Index
		veth.LinkAttrs, veth.PeerHardwareAddr = attrs, hardwareOf(r.Index)
		if err := netlink.LinkAdd(veth); err != nil {
			return fmt.Errorf("make link: %w", err)
		}
		return netlink.LinkSetUp(veth)
	})
}

// onLink calls f with a machine's link, if it has one. The kernel removes the link of a machine
// that is off at a time of its own, perhaps during the call.
func (p places) onLink(machine string, f func(netlink.Link) error) error {
	return inNetns(p.netnsPath(), func() error {
		link, err := netlink.LinkByName(linkOf(machine))
		if err == nil {
			err = f(link)
		}
		if errors.As(err, &netlink.LinkNotFoundError{}) || errors.Is(err, unix.ENODEV) {
			return nil
		}
		return err
	})
}

// removeNetns lets go of a namespace; the kernel takes bridge and links
// with it.
func removeNetns(path string) error {
	for {
		err := unix.Unmount(path, unix.MNT_DETACH)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
			break
		}
		if err != nil {
			return fmt.Errorf("remove network namespace: %w", err)
		}
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Dial opens a TCP connection from beside the machines, where nobody has
// credentials, to an IP address and port of one.
func (l *Lab) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = inNetns(l.netnsPath(), func() error {
		conn, err = (&net.Dialer{FallbackDelay: -1}).DialContext(ctx, "tcp", address)
		return err
	})
	return conn, err
}

// Listen opens a free port beside the lab's registry, for a server in the caller's process.
func (l *Lab) Listen() (listener net.Listener, err error) {
	err = inNetns(l.netnsPath(), func() error {
		listener, err = net.Listen("tcp", gateway+":0")
		return err
	})
	return listener, err
}

// SetAddress gives a machine another address of the lab's network, at once if it runs.
func (l *Lab) SetAddress(machine, address string) error {
	return l.withMachine(machine, func(r record) error {
		records, err := l.readRecords()
		if err != nil {
			return err
		}
		if err := checkAddressFree(address, records); err != nil {
			return fmt.Errorf("give machine %s the address %s: %w", machine, address, err)
		}
		was := r.Address
		r.Address = address
		for i := range records {
			if records[i].Name == machine {
				records[i] = r
			}
		}
		if r.running() {
			if err := l.changeAddress(r, was); err != nil {
				return fmt.Errorf("give machine %s the address %s: %w", machine, address, err)
			}
		}
		if err := l.writeRecord(r); err != nil {
			return err
		}
		return l.writeHosts(records)
	})
}

// checkAddressFree refuses an address that is not one of the lab's network, or that somebody has.
func checkAddressFree(address string, records []record) error {
	ip, err := netip.ParseAddr(address)
	network := netip.PrefixFrom(netip.MustParseAddr(gateway), prefixBits).Masked()
	last := network.Addr().As4()
	last[3] = 255
	if err != nil || !network.Contains(ip) || ip == network.Addr() || ip == netip.AddrFrom4(last) {
		return fmt.Errorf("%w; the lab's network is %s", ErrOption, network)
	}
	if address == gateway {
		return fmt.Errorf("%w; the lab's registry has it", ErrOption)
	}
	for _, r := range records {
		if r.Address == address {
			return fmt.Errorf("%w; %s has it", ErrOption, r.Name)
		}
	}
	return nil
}

// replaceAddress replaces one address of this thread's eth0 by another.
func replaceAddress(was, is string) error {
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		return err
	}
	if err := netlink.AddrDel(link, linkAddress(was)); err != nil {
		return fmt.Errorf("take %s away: %w", was, err)
	}
	return netlink.AddrAdd(link, linkAddress(is))
}

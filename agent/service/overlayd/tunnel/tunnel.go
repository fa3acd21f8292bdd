package tunnel

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/clusterd/clusterd/agent/network"
	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

// Userspace runs WireGuard on a TUN device.
type Userspace interface {
	// Start returns when the link is there and takes its configuration. It may be running already.
	Start() error
	Stop() error
}

// Tunnel is the link [network.Tunnel]. Its methods are for one goroutine.
type Tunnel struct {
	kernel    *netlink.Handle
	userspace Userspace
	applied   map[wgtypes.Key]Peer
}

// Link is the state in which [Tunnel.Apply] has left the link. Zero: it doesn't work.
type Link struct {
	Index, MTU int
	Kernel     bool // it is the kernel's WireGuard
}

// Open changes nothing yet.
func Open(u Userspace) (*Tunnel, error) {
	kernel, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	return &Tunnel{kernel: kernel, userspace: u}, nil
}

// Close leaves the link as it is.
func (t *Tunnel) Close() { t.kernel.Close() }

// Apply makes the link, its peers, addresses and routes match the plan. probed has the MTUs that
// probes have found. The link may work in spite of an error, which then concerns some routes.
func (t *Tunnel) Apply(p Plan, probed map[wgtypes.Key]int) (Link, error) {
	t.dropKeys(p)
	if err := t.setUnreachable(p.Unreachable); err != nil {
		return Link{}, err
	}
	link, err := t.link()
	if err != nil {
		return Link{}, err
	}
	fallback := link.Attrs().MTU // while the machine has no routes, containers keep theirs
	if link.Attrs().Flags&net.FlagUp == 0 {
		fallback = defaultMTU
	}
	ways := t.underlays(p)
	mtu := linkMTU(ways, fallback)
	if err := t.raise(link, mtu); err != nil {
		return Link{}, fmt.Errorf("bring %s up: %w", network.Tunnel, err)
	}
	p = p.Open() // only now, so that the MTU stays when a network opens
	routes := map[netip.Prefix]route{}
	for key, peer := range p.Peers {
		for _, r := range peer.Routes {
			routes[r.MachineSubnet] = route{r.Source, routeMTU(ways[peer.Endpoint.Addr()], probed[key], mtu)}
		}
	}
	partly := errors.Join(t.setAddresses(link, p), t.setRoutes(link, routes))
	if err := t.configure(p); err != nil {
		return Link{}, errors.Join(err, partly)
	}
	return Link{link.Attrs().Index, mtu, link.Type() == "wireguard"}, partly
}

// link returns the link, which it makes if there is none.
func (t *Tunnel) link() (netlink.Link, error) {
	link, err := t.kernel.LinkByName(network.Tunnel)
	switch {
	case errors.As(err, new(netlink.LinkNotFoundError)):
		err = t.kernel.LinkAdd(&netlink.Wireguard{LinkAttrs: netlink.LinkAttrs{Name: network.Tunnel, MTU: defaultMTU, TxQLen: -1}})
		if errors.Is(err, unix.EOPNOTSUPP) {
			err = t.userspace.Start()
		}
	case err != nil:
	case link.Type() == "wireguard":
		return link, nil
	case link.Type() == "tuntap":
		err = t.userspace.Start()
	default:
		err = fmt.Errorf("a link of type %s has the name %s; rename or delete it", link.Type(), network.Tunnel)
	}
	if err != nil {
		return nil, fmt.Errorf("start the tunnel: %w", err)
	}
	if link, err = t.kernel.LinkByName(network.Tunnel); err != nil {
		return nil, fmt.Errorf("find %s: %w", network.Tunnel, err)
	}
	return link, nil
}

func (t *Tunnel) raise(link netlink.Link, mtu int) error {
	if link.Attrs().MTU != mtu {
		if err := t.kernel.LinkSetMTU(link, mtu); err != nil {
			return err
		}
		link.Attrs().MTU = mtu
	}
	if link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	t.kernel.LinkSetIP6AddrGenMode(link, nl.IN6_ADDR_GEN_MODE_NONE) // it carries no IPv6, which the kernel may lack
	err := t.kernel.LinkSetUp(link)
	if errors.Is(err, unix.EADDRINUSE) {
		return errPortTaken()
	}
	return err
}

func errPortTaken() error {
	return fmt.Errorf("another program has UDP port %d; stop it, or give it another port: ss -ulpn sport = %[1]d", overlay.Port)
}

// CheckPort returns an error if the tunnel's port is in use.
func CheckPort() error {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{Port: overlay.Port})
	if err == nil {
		conn.Close()
	} else if errors.Is(err, unix.EADDRINUSE) {
		return errPortTaken()
	}
	return nil
}

// dropKeys removes the peers that the plan no longer has. It comes before the steps whose time grows
// with the number of peers. configure does the same later, and reports the errors.
func (t *Tunnel) dropKeys(p Plan) {
	var c wgtypes.Config
	for key := range t.applied {
		if _, ok := p.Peers[key]; !ok {
			c.Peers = append(c.Peers, wgtypes.PeerConfig{PublicKey: key, Remove: true})
		}
	}
	if len(c.Peers) == 0 {
		return
	}
	if client, err := wgctrl.New(); err == nil {
		defer client.Close()
		_ = client.ConfigureDevice(network.Tunnel, c)
	}
}

func (t *Tunnel) configure(p Plan) error {
	text, err := os.ReadFile(local.KeyFile)
	var key wgtypes.Key
	if err == nil {
		key, err = wgtypes.ParseKey(strings.TrimSpace(string(text)))
	}
	if err != nil {
		return fmt.Errorf("read the tunnel's key: %w; remove %s if it is there, and restart clusterd", err, local.KeyFile)
	}
	err = change(func(d *wgtypes.Device) (c wgtypes.Config) {
		if d.PrivateKey.PublicKey() != key.PublicKey() { // the device returns the key clamped
			// Sessions end with the key. Peers that are made anew start their handshakes at once.
			c.PrivateKey, c.ReplacePeers, d.Peers = &key, true, nil
		}
		if d.ListenPort != overlay.Port {
			c.ListenPort = new(overlay.Port)
		}
		c.Peers = peerChanges(d.Peers, p.Peers, t.applied, time.Now())
		return c
	})
	if err == nil {
		t.applied = p.Peers
	}
	return err
}

// RetryHandshakes starts again with those of the peers that have never completed a handshake.
// If two machines begin one at the same moment, both fail, and WireGuard waits five seconds.
func (t *Tunnel) RetryHandshakes(keys map[wgtypes.Key]bool) error {
	return t.retryHandshakes(keys, change)
}

// retryHandshakes removes and adds in separate calls. wgctrl splits a large change for the kernel,
// and then sends a key's endpoint and keepalive only with its first entry.
func (t *Tunnel) retryHandshakes(keys map[wgtypes.Key]bool, change func(func(*wgtypes.Device) wgtypes.Config) error) error {
	again := map[wgtypes.Key]Peer{}
	err := change(func(d *wgtypes.Device) (c wgtypes.Config) {
		for _, p := range d.Peers {
			if peer, ok := t.applied[p.PublicKey]; ok && keys[p.PublicKey] && p.LastHandshakeTime.IsZero() {
				again[p.PublicKey] = peer
				c.Peers = append(c.Peers, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
			}
		}
		return c
	})
	if len(again) == 0 {
		return err
	}
	// Also after an error, which may have come when some were removed already.
	return errors.Join(err, change(func(*wgtypes.Device) wgtypes.Config {
		return wgtypes.Config{Peers: peerChanges(nil, again, nil, time.Time{})}
	}))
}

// Handshakes returns the time of each peer's latest handshake, by its key in base64.
func Handshakes() (map[string]time.Time, error) {
	all := map[string]time.Time{}
	return all, change(func(d *wgtypes.Device) (none wgtypes.Config) {
		for _, p := range d.Peers {
			if !p.LastHandshakeTime.IsZero() {
				all[p.PublicKey.String()] = p.LastHandshakeTime
			}
		}
		return none
	})
}

// change reads the device, and configures it with what decide returns, if that is anything.
func change(decide func(*wgtypes.Device) wgtypes.Config) error {
	client, err := wgctrl.New() // anew, because it finds the kernel's module only if that is loaded
	if err != nil {
		return fmt.Errorf("read the tunnel's configuration: %w", err)
	}
	defer client.Close()
	device, err := client.Device(network.Tunnel)
	if err != nil {
		return fmt.Errorf("read the tunnel's configuration: %w", err)
	}
	if c := decide(device); c.PrivateKey != nil || c.ListenPort != nil || len(c.Peers) > 0 {
		if err = client.ConfigureDevice(network.Tunnel, c); errors.Is(err, unix.EADDRINUSE) {
			err = errPortTaken()
		}
	}
	if err != nil {
		return fmt.Errorf("configure the tunnel: %w", err)
	}
	return nil
}

// Remove deletes the link, and then the unreachable routes.
func (t *Tunnel) Remove() error {
	if err := t.userspace.Stop(); err != nil {
		return err
	}
	link, err := t.kernel.LinkByName(network.Tunnel)
	if err == nil && (link.Type() == "wireguard" || link.Type() == "tuntap") {
		err = t.kernel.LinkDel(link)
	}
	if err != nil && !errors.As(err, new(netlink.LinkNotFoundError)) {
		return fmt.Errorf("delete %s: %w", network.Tunnel, err)
	}
	t.applied = nil
	return t.setUnreachable(nil)
}

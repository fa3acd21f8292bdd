package tunnelprobe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

const (
	checksAtOnce = 256
	// sessionMax is how long WireGuard uses the keys of one handshake.
	sessionMax = 3 * time.Minute
)

// Overhead is how many bytes the tunnel adds to a packet for a peer at an IPv4 or IPv6 address.
func Overhead(ipv6 bool) int {
	if ipv6 {
		return 80
	}
	return 60
}

// Check probes the tunnel to each other machine of a network, and returns the paths in the order
// of the peers. It waits 1.2 s for a machine that doesn't answer.
func Check(ctx context.Context, s local.State) []overlay.Path {
	linkMTU := MTUMin
	if link, err := net.InterfaceByName(network.Tunnel); err == nil {
		linkMTU = link.MTU
	}
	var all []*outcome
	var probing errgroup.Group
	probing.SetLimit(checksAtOnce)
	for _, p := range s.Peers {
		if p.Machine == s.Own.Machine {
			continue
		}
		o := &outcome{peer: p, linkMTU: linkMTU}
		all = append(all, o)
		probing.Go(func() error {
			o.Measurement, o.err = Measure(ctx, s.Own.Gateway(), p.Gateway(), linkMTU)
			o.cutShort = o.err != nil && ctx.Err() != nil
			return nil
		})
	}
	probing.Wait()
	status, paths := ReadStatus(ctx), []overlay.Path{} // after the probes, which cause handshakes
	for _, o := range all {
		paths = append(paths, o.path(status, time.Now()))
	}
	return paths
}

// outcome is the result of probing one peer.
type outcome struct {
	Measurement
	err      error
	cutShort bool
	peer     overlay.Peer
	linkMTU  int
}

func (o outcome) path(status Status, now time.Time) overlay.Path {
	p := overlay.Path{To: o.peer.Machine, Hostname: o.peer.Hostname, Handshake: status.Handshakes[o.peer.Key]}
	if o.err == nil {
		p.RoundTrip, p.MTU = o.RoundTrip, o.MTU
	}
	host := p.Hostname
	openPort := fmt.Sprintf("open UDP port %[1]d on both machines and in any firewall between them: ufw allow %[1]d/udp, or "+
		"firewall-cmd --permanent --add-port=%[1]d/udp && firewall-cmd --reload, or nft insert rule inet filter input udp dport %[1]d accept", overlay.Port)
	trustLink := fmt.Sprintf("let the firewall of %s accept the tunnel's packets: ufw allow in on %[2]s, or "+
		"firewall-cmd --permanent --zone=trusted --add-interface=%[2]s && firewall-cmd --reload, or nft insert rule inet filter input iifname %[2]s accept", host, network.Tunnel)
	switch {
	case o.err == nil && o.MTU < o.linkMTU:
		overhead := Overhead(o.peer.Endpoint.Addr().Is6())
		p.Problem = fmt.Sprintf("wrong MTU: this machine's interface sends packets of %d bytes, but the path to %s carries only about %d, so the tunnel uses smaller ones",
			o.linkMTU+overhead, host, o.MTU+overhead)
		p.Fix = fmt.Sprintf("raise the MTU along the path, or lower the interface's: ip link set INTERFACE mtu %d", o.MTU+overhead)
	case o.err == nil:
	case o.cutShort:
		p.Problem, p.Fix = "the check ended before "+host+" had answered", "check again"
	case o.peer.Lost:
		p.Problem, p.Fix = host+" is down", "start it, or remove it from the cluster"
	case o.peer.Key == "":
		p.Problem, p.Fix = host+" has not reported a key for the tunnel", "see journalctl -u clusterd on "+host
	case errors.Is(o.err, unix.ECONNREFUSED):
		p.Problem = fmt.Sprintf("the tunnel works, but %s refuses probes at UDP port %d", host, Port)
		p.Fix = "see systemctl status clusterd-overlay on " + host + "; if it runs, " + trustLink
	case len(status.Problems) > 0:
		p.Problem, p.Fix, _ = strings.Cut(status.Problems[0], "; ")
	case now.Sub(p.Handshake) > sessionMax:
		p.Problem = fmt.Sprintf("no handshake with %s at %s: UDP port %d is blocked, or its tunnel is not running", host, o.peer.Endpoint, overlay.Port)
		p.Fix = openPort + "; also run clusterctl doctor on " + host
	default:
		p.Problem = fmt.Sprintf("%s doesn't answer through the tunnel: UDP port %d has been blocked since the last handshake, or its firewall drops packets from %s",
			host, overlay.Port, network.Tunnel)
		p.Fix = openPort + "; " + trustLink
	}
	return p
}

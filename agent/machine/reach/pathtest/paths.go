package pathtest

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// destination is where a container's packets go.
type destination struct{ kind, words string }

var (
	toNames    = destination{"names", "the name server"}
	toMachines = destination{"forward", "other machines"}
)

type verdict int

const (
	unknown verdict = iota
	open
	blocked
)

// path is the way from a bridge to a destination.
type path struct {
	link    string
	to      destination
	verdict verdict
}

// exchange sends a request and waits for its answer.
type exchange func(context.Context, dialer) error

// tryContainers tries the paths of each bridge from one of its containers.
func tryContainers(ctx context.Context, s network.State, live []network.Record, peer netip.AddrPort) (paths []path) {
	var (
		trying sync.WaitGroup
		mu     sync.Mutex
	)
	try := func(r network.Record, n network.Named, to destination, send exchange) {
		trying.Go(func() {
			v := judge(ctx, func() error { return sendFrom(ctx, r, send) }, func() error { return send(ctx, dialHere) })
			mu.Lock()
			defer mu.Unlock()
			paths = append(paths, path{n.Link, to, v})
		})
	}
	gateways, query, taken := farGateways(), nameQuery(), map[string]bool{}
	for _, r := range live {
		if mayFilter(r) {
			continue
		}
		for _, e := range r.All() {
			n, known := s.Net(e.Network)
			if far, shared := gateways[n.Gateway.String()]; shared {
				delete(gateways, n.Gateway.String())
				try(r, n, toMachines, tunnelEcho(far))
			}
			if leadsOut := e.Address == r.Address; !known || !leadsOut || taken[n.Link] {
				continue
			}
			taken[n.Link] = true
			if hasNames := !n.Internal || n.IsOverlay(); hasNames && query != nil {
				try(r, n, toNames, query)
			}
			if !n.Internal && peer.Addr().Is4() {
				try(r, n, toMachines, func(ctx context.Context, dial dialer) error { return dial.connect(ctx, peer) })
			}
		}
	}
	trying.Wait()
	return paths
}

// judge calls a path blocked if each try from the container is lost, while the machine gets an
// answer before and after each.
func judge(ctx context.Context, fromContainer, fromMachine func() error) verdict {
	for try := 0; fromMachine() == nil; try++ {
		if try == tries {
			return blocked
		}
		next := time.Now().Add(tryWait) // a rejection comes at once, and may be that of a reload
		err := fromContainer()
		if err == nil {
			return open
		}
		if !isLoss(err) || !backoff.Sleep(ctx, time.Until(next)) {
			break
		}
	}
	return unknown
}

// sendFrom holds a container's network for one exchange only, so that it can go with the container.
func sendFrom(ctx context.Context, r network.Record, send exchange) error {
	ns, err := netns.GetFromPid(r.PID)
	if err != nil {
		return os.ErrProcessDone
	}
	defer ns.Close()
	if runtime.Alive(r.PID, r.Start) {
		err = send(ctx, dialFrom(ns))
	}
	if !runtime.Alive(r.PID, r.Start) {
		return os.ErrProcessDone
	}
	return err
}

// nameQuery asks for the cluster's domain, which the name server answers by itself. It is nil while
// that is stopped.
func nameQuery() exchange {
	text, _ := os.ReadFile(network.NamesFile) // doctor reports a stopped server
	_, domain, found := strings.Cut(strings.TrimSpace(string(text)), "\nsearch ")
	if !found {
		return nil
	}
	return func(ctx context.Context, dial dialer) error {
		conn, err := dial(ctx, "udp", netip.MustParseAddrPort(network.NamesFar.String()+":53"))
		if err != nil {
			return err
		}
		defer conn.Close()
		client := dns.Client{Timeout: tryWait}
		_, _, err = client.ExchangeWithConnContext(ctx, new(dns.Msg).SetQuestion(dns.Fqdn(domain), dns.TypeSOA), &dns.Conn{Conn: conn})
		return err
	}
}

// farGateways returns the gateway of one other machine for each overlay network, by this machine's.
func farGateways() map[string]netip.Addr {
	states, _ := overlay.Networks.List() // clusterd-overlay.service reports the error
	far := map[string]netip.Addr{}
	for _, s := range states {
		for _, p := range s.Peers {
			if answers := !p.Lost && !p.Guest && p.Key != ""; answers && p.Machine != s.Own.Machine {
				far[s.Own.Gateway().String()] = p.Gateway()
			}
		}
	}
	return far
}

func tunnelEcho(gateway netip.Addr) exchange {
	return func(ctx context.Context, dial dialer) error {
		conn, err := dial(ctx, "udp", netip.AddrPortFrom(gateway, tunnelprobe.Port))
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(tryWait))
		return tunnelprobe.Echo(conn)
	}
}

package pathtest

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/agent/network/bridge"
	"github.com/clusterd/clusterd/agent/network/firewall/active"
)

func measure(ctx context.Context, o Order, witness Witness) results {
	r := results{order: o, alone: !o.Peer.IsValid()}
	var inputErr, forwardErr, portsErr error
	r.input, inputErr = active.At(ctx, active.Input, false)
	r.forward, forwardErr = active.At(ctx, active.Forward, false)
	r.portFilters = r.input
	if o.Address.Is6() && !r.alone {
		r.portFilters, portsErr = active.At(ctx, active.Input, true)
	}
	denies, deniesErr := bridge.DeniesByDefault()
	r.deniesByDefault = denies || deniesErr != nil
	r.rulesErr = errors.Join(inputErr, forwardErr, portsErr)
	state, live, err := liveContainers()
	r.skip("the paths of containers", err)
	r.published = publishedPorts(live, netip.IPv4Unspecified(), len(r.input) > 0)
	r.unplugged = unplugged(live)
	if o.Private.IsValid() {
		r.atAnnounced = publishedPorts(live, o.Address, false)
	}

	if r.alone {
		witness = nil
		o.Address = o.ArrivesAt() // the visitor passes no NAT
		o.Backends = nil          // the only proxy is on this side of the firewall
		r.order.Backends = nil
	}
	if r.alone && len(r.input)+len(r.forward) > 0 { // only a firewall of this machine could stop the visitor
		v, err := newVisitor()
		r.skip("calls from and to other hosts", err)
		if err == nil {
			defer v.close()
			o.Peer, witness = v.address(), v.witness(ctx)
		}
		if o.Address.Is6() { // the visitor has IPv4 only, and so it reaches only the ingress
			o.Address, o.Cluster, r.order.Cluster = visitorGateway, nil, nil
		}
	}
	var trying sync.WaitGroup
	trying.Go(func() { r.paths = tryContainers(ctx, state, live, o.Peer) })
	if witness != nil {
		ports := slices.Concat(o.Cluster, o.Ingress, o.Backends, o.PublicTCP, o.GuardedTCP)
		r.closed, r.lostOnTheWay, err = closedPorts(o.Address, o.ArrivesAt(), ports, witness)
		r.portsTried = err == nil
		if explained := o.LosesLarge || r.hasWrongAddress(); !explained {
			r.skip("this machine's ports", err)
		}
	}
	if len(r.closed) > 0 && !r.alone { // the visitor is in the default zone
		active.SetZone(ctx, r.portFilters, o.ArrivesAt())
	}
	trying.Wait()
	return r
}

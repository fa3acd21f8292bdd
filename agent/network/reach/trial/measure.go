package trial

import (
	"context"
	"errors"
	"slices"
	"sync"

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
	r.rulesErr = errors.Join(inputErr, forwardErr, portsErr)
	state, live, err := liveContainers()
	r.skip("the paths of containers", err)
	r.published, r.unplugged = publishedPorts(live), unplugged(live)

	if r.alone {
		witness = nil
		o.Routed, r.order.Routed = nil, nil // the only proxy is on this side of the firewall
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
		r.closed, err = closedPorts(o.Address, slices.Concat(o.Cluster, o.Ingress, o.Routed), witness)
		r.portsTried = err == nil
		r.skip("this machine's ports", err)
	}
	if len(r.closed) > 0 && !r.alone { // the visitor is in the default zone
		active.SetZone(ctx, r.portFilters, o.Address)
	}
	trying.Wait()
	return r
}

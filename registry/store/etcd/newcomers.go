package etcd

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
)

const newcomerWait = 5 * time.Second

// tryNewcomers calls the machines that are about to become control machines, and marks those that
// it doesn't reach. It reports whether there were any.
func (m *Membership) tryNewcomers(ctx context.Context, s membership.State) (marked bool) {
	if m.Identify == nil {
		return false
	}
	for {
		newcomers := membership.Newcomers(s)
		failed := slices.IndexFunc(newcomers, func(c membership.Candidate) bool { return !m.reaches(ctx, c) })
		if failed < 0 {
			return marked
		}
		i := slices.IndexFunc(s.Machines, func(c membership.Candidate) bool { return c.Machine == newcomers[failed].Machine })
		s.Machines[i].Unreachable, marked = true, true
	}
}

// reaches makes an event of a machine's first failure at an endpoint.
func (m *Membership) reaches(ctx context.Context, c membership.Candidate) bool {
	at, err := m.call(ctx, c)
	if err == nil {
		delete(m.unreached, c.Machine)
	} else if m.unreached[c.Machine] != at && ctx.Err() == nil {
		m.unreached[c.Machine] = at
		m.Log.Warn("a machine is not reached", "machine", c.Machine, "hostname", c.Name(), registry.EventKey, registry.EventMachine,
			"state", "can't become a control machine: it is not reached at "+at+": "+err.Error()+"; see clusterctl help firewalls")
	}
	return err == nil
}

// call expects the machine's certificate at its API, since a private address may lead to another
// host. Nothing listens at its member's port yet, so a refusal there shows that packets arrive.
func (m *Membership) call(ctx context.Context, c membership.Candidate) (endpoint string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, newcomerWait)
	defer cancel()
	api, err := netip.ParseAddrPort(c.API)
	if err == nil {
		err = m.Identify(ctx, c.Machine, api)
	}
	if err != nil {
		return c.API, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.Peer)
	if err == nil {
		return c.Peer, conn.Close()
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return c.Peer, nil
	}
	return c.Peer, err
}

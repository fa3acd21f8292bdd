package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/membership"
	"github.com/clusterd/clusterd/registry/pki"
)

// errMoved is why everything that listens stops and starts again: this machine has
// another address. The agent hands over to itself, so that the machine isn't away
// meanwhile.
var errMoved = fmt.Errorf("this machine has another address: %w", agent.ErrHandover)

// hasMember says that this machine's address is also that of an etcd member, by which the
// others know it.
func (c Config) hasMember(id *Identity) bool {
	return len(c.EtcdEndpoints) == 0 && (id.Bootstrap || etcd.Initialised(etcdDir(c.DataDir)))
}

// chooseAddress finds out by which address the others are to know this machine.
func (c Config) chooseAddress(id *Identity) (address, network string, err error) {
	address, network, err = machine.Choose("", machine.Choice{Asked: c.Address, Was: id.Address, Network: id.Network})
	if err == nil && !c.namesNumbers() && id.aloneAt(address) {
		return "", "", fmt.Errorf("find this machine's address: it has lost %s, and no machine that it knows uses the same version of IP as %s; "+
			"give it an address like the old one, or set Address=%s in clusterd.conf", id.Address, address, cmp.Or(network, address))
	}
	return address, network, err
}

// namesNumbers says that Address= is an address or a network: somebody chose the version of IP.
func (c Config) namesNumbers() bool {
	_, notIP := netip.ParseAddr(c.Address)
	_, notNetwork := netip.ParsePrefix(c.Address)
	return notIP == nil || notNetwork == nil
}

// aloneAt says that with this address the machine would change between IPv4 and IPv6 before
// any other machine that it knows. The others may not reach it there, and it would stay when
// its old address comes back: from a DHCP server that was late, for example.
func (id *Identity) aloneAt(address string) bool {
	six := strings.Contains(address, ":")
	if six == strings.Contains(id.Address, ":") {
		return false
	}
	alone := false
	for _, other := range slices.Concat(id.Gossip, id.Around) {
		host, _, err := net.SplitHostPort(other)
		if err != nil || host == id.Address {
			continue
		}
		if strings.Contains(host, ":") == six {
			return false
		}
		alone = true
	}
	return alone
}

// leaves reports whether an address is on a different network from the one the machine was
// on, though nobody asked for that. It may belong to another network card, which the cluster
// should not use.
func (c Config) leaves(id *Identity, network string) bool {
	return c.Address == "" && id.Network != "" && network != id.Network
}

// settleAddress keeps the address by which the others are to know this machine. At a boot its
// network may come a moment later. A control machine doesn't go elsewhere by itself: if a
// switch were off for a while, all of them would, and lose each other.
func (c Config) settleAddress(ctx context.Context, id *Identity, log *slog.Logger) error {
	address, network, err := c.chooseAddress(id)
	for began := time.Now(); (err != nil || c.leaves(id, network)) && id.Network != "" && time.Since(began) < networkLost; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(addressSettles):
			address, network, err = c.chooseAddress(id)
		}
	}
	if err != nil {
		return err
	}
	if c.hasMember(id) && c.leaves(id, network) {
		return id.staysOnNetwork()
	}
	id.moved = false
	if address == id.Address && network == id.Network {
		return nil
	}
	if id.moved = address != id.Address; id.moved {
		log.Info("this machine has another address", "was", id.Address, "is", address)
		for _, known := range [][]string{id.Gates, id.APIs, id.Gossip} { // so that it doesn't wait for itself
			for i, a := range known {
				if host, port, _ := net.SplitHostPort(a); host == id.Address {
					known[i] = net.JoinHostPort(address, port)
				}
			}
		}
	}
	id.Address, id.Network = address, network
	return WriteIdentity(c.DataDir, id)
}

func (id *Identity) staysOnNetwork() error {
	return fmt.Errorf("find this machine's address: it is a control machine, and has lost its network, %s; give it an address there, or set Address= in clusterd.conf to have it go elsewhere", id.Network)
}

const (
	// addressSettles is how long addresses have to stay as they are before that counts: an
	// interface may lose one and get it again.
	addressSettles = 200 * time.Millisecond
	addressAgain   = 5 * time.Second // when the kernel can't be followed
	// networkLost is how long the machine's network has to be gone before it changes to another.
	networkLost = 30 * time.Second
)

// watchAddress calls stop once this machine is to be known by another address.
func (d *daemon) watchAddress(ctx context.Context, stop context.CancelCauseFunc) {
	changes := make(chan netlink.AddrUpdate, 16)
	if err := netlink.AddrSubscribe(changes, ctx.Done()); err != nil {
		d.log.Warn("changes of addresses are not heard of; they are looked for", "error", err)
		changes = nil
	}
	look := time.NewTimer(0)
	defer look.Stop()
	told := ""         // why it has no address
	var lost time.Time // since when its network is gone
	for {
		select {
		case <-ctx.Done():
			return
		case _, open := <-changes:
			if !open {
				changes = nil
			}
			look.Reset(addressSettles)
			continue
		case <-look.C:
		}
		d.mu.Lock()
		id := *d.id
		d.mu.Unlock()
		now, network, err := d.chooseAddress(&id)
		if err == nil && now != id.Address && d.leaves(&id, network) && d.hasMember(&id) {
			err = id.staysOnNetwork()
		}
		switch {
		case err != nil:
			if err.Error() != told {
				d.log.Warn("this machine waits for an address; its units go on", "error", err)
			}
			lost, told = time.Time{}, err.Error()
			look.Reset(time.Second) // a route may come, or news of other machines
			continue
		case now == id.Address:
			lost, told = time.Time{}, ""
		case !d.leaves(&id, network) || !lost.IsZero() && time.Since(lost) >= networkLost:
			stop(errMoved)
			// At once: when the others have called it dead, they wait before they believe another address.
			if err := d.gossip.Move(time.Second); err != nil {
				d.log.Debug("gossip not told good-bye", "error", err)
			}
			return
		default:
			if lost.IsZero() {
				lost = time.Now()
			}
			look.Reset(time.Second)
			continue
		}
		if changes == nil {
			look.Reset(addressAgain)
		}
	}
}

// tellAddress writes this control machine's address through the others' gates, until etcd
// has it. Its agent writes through its own member, and that member never hears from a
// leader that has also moved: each of the two looks for the other at the old address.
func (d *daemon) tellAddress(ctx context.Context) {
	peer := membership.PeerURL(HostPort(d.id.Address, d.PeerPort))
	pause := 2 * time.Second // after most starts there is nothing to tell, and that is known by then
	if d.id.moved {
		pause = 0
	}
	for ; ; pause = min(pause+addressSettles, addressAgain) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		d.mu.Lock()
		known, member := d.members[d.id.Machine].GetPeerUrl() == peer, d.hasMember(d.id)
		d.mu.Unlock()
		if known || !member {
			return
		}
		err := d.writeAddress(ctx)
		if err == nil {
			return
		}
		d.log.Debug("address not told through other control machines", "error", err)
	}
}

func (d *daemon) writeAddress(ctx context.Context) error {
	gates := d.otherGates()
	if len(gates) == 0 {
		return errors.New("no other control machine is known")
	}
	conn, err := etcd.Dial(gates, d.credentials.ClientTLS(pki.Control))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, recordMax)
	defer cancel()
	store, key := etcd.NewStore(conn, d.id.KeyPrefix), registry.MachineKey(d.id.Machine)
	found, err := store.Range(ctx, registry.Single(key))
	if err != nil || len(found.Records) == 0 { // without a record, it was removed
		return err
	}
	known, err := registry.Decode[registry.Machine](found.Records[0])
	if err != nil || known.Address == d.id.Address {
		return err
	}
	// checkIdentity may have got no answer in time, and a clone's address is not the machine's.
	held, err := store.Range(ctx, registry.Single(registry.AliveKey(d.id.Machine)))
	if err != nil {
		return err
	}
	for _, rec := range held.Records {
		if alive, err := registry.Decode[registry.Alive](rec); err == nil && alive.Incarnation != d.bootID {
			return agent.ErrDuplicate
		}
	}
	is, err := d.record(true)
	if err != nil {
		return err
	}
	known.Address, known.Api, known.Gate, known.Gossip, known.EtcdPeer = is.Address, is.Api, is.Gate, is.Gossip, is.EtcdPeer
	_, err = store.Commit(ctx, []registry.Guard{{Key: key, Modified: found.Records[0].Modified}}, []registry.Op{{Key: key, Value: registry.Encode(known)}})
	return err
}

// abandonMember is stopMember for a member whose address is gone. It waits until the data is
// closed, but not for the listener, which takes two more seconds to give up its connections.
// The machine's lease is not kept meanwhile.
func (d *daemon) abandonMember(member *etcd.Member) error {
	stopped := make(chan error, 1)
	go func() { stopped <- d.stopMember(member) }()
	select {
	case <-member.Done():
		return nil
	case err := <-stopped:
		return err
	}
}

func moved(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errMoved) }

// leaveGossip says good-bye, unless watchAddress has.
func (d *daemon) leaveGossip() error {
	if d.gossip.Moved() {
		return nil
	}
	return d.gossip.Leave(time.Second)
}

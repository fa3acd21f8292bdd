package identity

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// HasMember says that this machine's address is also that of an etcd member, by which the
// others know it.
func (id *Identity) HasMember(c config.Config) bool {
	return len(c.EtcdEndpoints) == 0 && (id.Bootstrap || etcd.Initialised(c.EtcdDir()))
}

// chooseAddress finds out at which of its addresses this machine is to listen.
func (id *Identity) chooseAddress(asked string) (address, network string, err error) {
	address, network, err = machine.Choose("", machine.Choice{Asked: asked, Was: id.ListenAddress(), Network: id.Network})
	if err == nil && !fixesIPVersion(asked) && id.aloneAt(address) {
		return "", "", fmt.Errorf("find this machine's address: it has lost %s, and no machine that it knows uses the same version of IP as %s; "+
			"give it an address like the old one, or set Address=%s in clusterd.conf", id.Address, address, cmp.Or(network, address))
	}
	return address, network, err
}

// fixesIPVersion says that Address= is an address or a network: somebody chose the version of IP.
func fixesIPVersion(asked string) bool {
	_, notIP := netip.ParseAddr(asked)
	_, notNetwork := netip.ParsePrefix(asked)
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

// leavesNetwork reports whether an address is on a different network from the one the machine was
// on, though nobody asked for that. It may belong to another network card, which the cluster
// should not use.
func (id *Identity) leavesNetwork(asked, network string) bool {
	return asked == "" && id.Network != "" && network != id.Network
}

// SettleAddress keeps the address by which the others are to know this machine. At a boot its
// network may come a moment later. A control machine doesn't go elsewhere by itself: if a
// switch were off for a while, all of them would, and lose each other.
func (id *Identity) SettleAddress(ctx context.Context, c config.Config, log *slog.Logger) error {
	now, err := id.locate(c)
	for began := time.Now(); (err != nil || id.leavesNetwork(now.asked, now.network)) && id.Network != "" && time.Since(began) < networkLost; {
		if !backoff.Sleep(ctx, addressSettles) {
			return ctx.Err()
		}
		now, err = id.locate(c)
	}
	if err != nil {
		return err
	}
	if id.HasMember(c) && id.leavesNetwork(now.asked, now.network) {
		return id.lostNetworkError()
	}
	id.Moved = false
	if id.isAt(now) && now.network == id.Network {
		return nil
	}
	if id.Moved = now.address != id.Address; id.Moved {
		log.Info("this machine's address has changed", "was", id.Address, "is", now.address)
		for _, known := range [][]string{id.Gates, id.APIs, id.Gossip} { // so that it doesn't wait for itself
			for i, a := range known {
				if host, port, _ := net.SplitHostPort(a); host == id.Address {
					known[i] = net.JoinHostPort(now.address, port)
				}
			}
		}
	}
	id.Address, id.Private, id.Network = now.address, now.private, now.network
	return Write(c.DataDir, id)
}

func (id *Identity) lostNetworkError() error {
	return fmt.Errorf("find this machine's address: it is a control machine, and has lost its network, %s; give it an address there, or set Address= in clusterd.conf to move it to another network", id.Network)
}

const (
	// addressSettles is how long addresses have to stay as they are before that counts: an
	// interface may lose one and get it again.
	addressSettles = 200 * time.Millisecond
	addressAgain   = 5 * time.Second // when the kernel can't be followed
	// networkLost is how long the machine's network has to be gone before it changes to another.
	networkLost = 30 * time.Second
)

// AwaitMove returns true once this machine is to be known by another address, and false when
// ctx ends.
func (s *Store) AwaitMove(ctx context.Context, c config.Config, log *slog.Logger) bool {
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	signals := make(chan struct{}, 1)
	watching.Go(func() {
		defer close(signals)
		if err := own.WatchAddresses(ctx, signals); err != nil {
			log.Warn("no notifications of address changes; polling instead", "error", err)
		}
	})
	changes := signals // nil once the watch has ended
	check := time.NewTimer(0)
	defer check.Stop()
	logged := ""       // why it has no address
	var lost time.Time // since when its network is gone
	for {
		select {
		case <-ctx.Done():
			return false
		case _, open := <-changes:
			if !open {
				changes = nil
			}
			check.Reset(addressSettles)
			continue
		case <-check.C:
		}
		id := s.Snapshot()
		now, err := id.locate(c)
		if err == nil && !id.isAt(now) && id.leavesNetwork(now.asked, now.network) && id.HasMember(c) {
			err = id.lostNetworkError()
		}
		switch {
		case err != nil:
			if err.Error() != logged {
				log.Warn("this machine waits for an address; its units keep running", "error", err)
			}
			lost, logged = time.Time{}, err.Error()
			check.Reset(time.Second) // a route may come, or news of other machines
			continue
		case id.isAt(now):
			lost, logged = time.Time{}, ""
		case !id.leavesNetwork(now.asked, now.network) || !lost.IsZero() && time.Since(lost) >= networkLost:
			return true
		default:
			if lost.IsZero() {
				lost = time.Now()
			}
			check.Reset(time.Second)
			continue
		}
		if changes == nil {
			check.Reset(addressAgain)
		}
	}
}

package floatingip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// AnnounceEach is the longest pause between announcements. After a change, pauses begin at
	// announceFirst, and double.
	AnnounceEach  = 5 * time.Second
	announceFirst = 50 * time.Millisecond
	// answerAfter is how soon a rival's claim is answered. Two holders answer each other at this pace.
	answerAfter = 500 * time.Millisecond
	// checkAfter gathers changes of links: each container's start brings several.
	checkAfter = 50 * time.Millisecond
)

// Config is what [Hold] needs.
type Config struct {
	Address netip.Prefix
	Link    string // its name; empty: the one on the address's network
	Ready   func() // called once the address is there and announced
	// Leaving is called when the holder is to stop. The address stays until it returns. Its context
	// ends if another host claims the address, which gets the clients' packets from then on.
	Leaving func(context.Context)
	Log     io.Writer
	CutOff  own.CutOffFile // empty: the machine never counts as cut off
}

type owner struct {
	Config
	wire    *wire
	link    netlink.Link // that has the address, or had it last
	running atomic.Bool  // the link has the address and a carrier
	logged  string

	deference  deference
	hasYielded bool // the address is removed in favour of another host
}

// Hold keeps the address until ctx ends, and then removes it.
func Hold(ctx context.Context, c Config) (err error) {
	h := owner{Config: c}
	if h.wire, err = openWire(c.Address.Addr()); err != nil {
		return err
	}
	defer h.wire.Close()
	if _, err := h.ensure(); err != nil {
		return err
	}
	h.announce()
	c.Ready()
	changed, claims := make(chan struct{}, 1), make(chan claim, 1)
	held, end := context.WithCancel(context.Background())
	all, watching := errgroup.WithContext(held)
	all.Go(func() error { return own.Watch(watching, changed) })
	all.Go(func() error { return h.wire.listen(watching, claims) })
	unclaimed, giveWay := context.WithCancelCause(watching)
	context.AfterFunc(ctx, func() {
		if h.running.Load() { // without a carrier no request can finish
			c.Leaving(unclaimed)
		}
		end()
	})
	h.keep(watching, changed, claims, func() {
		if ctx.Err() != nil {
			giveWay(errClaimed)
		}
	})
	return errors.Join(Release(c.Address.Addr()), all.Wait())
}

var errClaimed = errors.New("another host has the address")

func (h *owner) keep(ctx context.Context, changed <-chan struct{}, claims <-chan claim, claimed func()) {
	pause := announceFirst
	next := time.NewTimer(pause)
	defer next.Stop()
	var check <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			if check == nil {
				check = time.After(checkAfter)
			}
		case <-check:
			check = nil
			if h.deference.yields(time.Now()) {
				check = time.After(time.Second)
				continue
			}
			h.hasYielded = false
			if anew, err := h.ensure(); err != nil {
				h.warn(err.Error())
				check = time.After(time.Second)
			} else if anew {
				pause = announceFirst
				next.Reset(0)
			}
		case c := <-claims:
			if c.link != h.link.Attrs().Index || slices.Equal(c.from, h.link.Attrs().HardwareAddr) {
				continue
			}
			claimed()
			h.deference.observe(time.Now(), h.CutOff.Exists(), true)
			if h.deference.yields(time.Now()) {
				h.yield(c.from)
				check = time.After(rivalSilenceMax)
				continue
			}
			h.warn(fmt.Sprintf("the host %s claims %s, too; unless a partition has just healed, choose a free address", c.from, h.Address.Addr()))
			if pause > answerAfter {
				pause = answerAfter
				next.Reset(pause)
			}
		case <-next.C:
			h.announce()
			pause = backoff.Double(pause, 0, AnnounceEach)
			next.Reset(pause)
		}
	}
}

// ensure puts the address on its link, and says whether neighbours need to hear of that.
func (h *owner) ensure() (anew bool, err error) {
	ip := h.Address.Addr()
	lasting, floats, err := own.List()
	if err != nil {
		return false, err
	}
	link, err := own.LinkFor(h.Address, h.Link, lasting)
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(floats, func(a own.Address) bool { return a.Prefix.Addr() == ip && a.Link.Attrs().Index == link.Attrs().Index }) {
		if err := errors.Join(remove(ip), own.AddFloating(link, ip)); err != nil {
			return false, err
		}
		fmt.Fprintf(h.Log, "%s is on %s\n", ip, link.Attrs().Name)
		anew, h.logged = true, ""
	}
	running := own.HasCarrier(link)
	if !running && (h.running.Load() || h.link == nil) {
		fmt.Fprintf(h.Log, "<4>%s has no carrier, so nobody reaches %s; check its cable and switch port\n", link.Attrs().Name, ip)
	}
	anew = anew || running && !h.running.Load() || h.link == nil || !slices.Equal(link.Attrs().HardwareAddr, h.link.Attrs().HardwareAddr)
	h.link = link
	h.running.Store(running)
	return anew, nil
}

// yield removes the address, so that the kernel no longer answers the neighbours that ask for it.
func (h *owner) yield(to net.HardwareAddr) {
	if h.hasYielded {
		return
	}
	h.warn(fmt.Sprintf("%s is left to the host %s, because this machine is cut off from the cluster", h.Address.Addr(), to))
	if err := remove(h.Address.Addr()); err != nil {
		h.warn(err.Error())
		return
	}
	h.hasYielded = true
	h.running.Store(false)
}

func (h *owner) announce() {
	now := time.Now()
	h.deference.observe(now, h.CutOff.Exists(), false)
	if h.hasYielded || h.deference.isQuiet(now) {
		return
	}
	if err := h.wire.announce(h.link.Attrs()); err != nil {
		h.warn(fmt.Sprintf("announce %s on %s: %v", h.Address.Addr(), h.link.Attrs().Name, err))
	}
}

func (h *owner) warn(text string) {
	if text != h.logged {
		fmt.Fprintln(h.Log, "<4>"+text)
	}
	h.logged = text
}

// Release removes a floating address, if it is there, and what [Shed] has left. It never removes
// one of the machine's own addresses.
func Release(ip netip.Addr) error { return errors.Join(remove(ip), openGate(ip)) }

func remove(ip netip.Addr) error {
	_, floats, err := own.List()
	for _, a := range floats {
		if a.Prefix.Addr() != ip {
			continue
		}
		at := &netlink.Addr{IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())}}
		if err := netlink.AddrDel(a.Link, at); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return fmt.Errorf("remove %s from %s: %w", ip, a.Link.Attrs().Name, err)
		}
	}
	return err
}

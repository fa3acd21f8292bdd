package kernelwatch

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Netlink gets the events of multicast groups; see netlink(7). It stays in the network namespace
// of the thread that has created it, whichever goroutine reads it.
type Netlink struct{ queue }

// Filter says whether an event matters. With a nil Filter, all do.
type Filter func(syscall.NetlinkMessage) bool

// Subscribe collects the events of a protocol's groups, such as RTNLGRP_LINK, from now on.
func Subscribe(protocol int, groups ...int) (*Netlink, error) {
	return SubscribeWith(protocol, func(socket *os.File) error { return Join(socket, groups...) })
}

// SubscribeWith is Subscribe for a process without the privilege: join has another process call [Join].
func SubscribeWith(protocol int, join func(socket *os.File) error) (*Netlink, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	n := &Netlink{newQueue(fd, "netlink")}
	if err := cmp.Or(join(n.file), unix.SetNonblock(fd, true)); err != nil { // the other process shares its flags
		n.Close()
		return nil, fmt.Errorf("subscribe to netlink: %w", err)
	}
	return n, nil
}

// Join subscribes a netlink socket to groups from 1 to 32.
func Join(socket *os.File, groups ...int) error {
	address := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range groups {
		address.Groups |= 1 << (group - 1)
	}
	return unix.Bind(int(socket.Fd()), address)
}

// Changed consumes the queued events, without waiting, and says whether one matters or any were lost.
func (n *Netlink) Changed(matters Filter) (changed bool, _ error) {
	overflowed, err := n.drain(func(data []byte) {
		if !changed {
			messages, truncated := syscall.ParseNetlinkMessage(data)
			changed = matters == nil || truncated != nil || slices.ContainsFunc(messages, matters)
		}
	})
	return changed || overflowed, err
}

// Run calls notify whenever [Netlink.Changed] is true. It returns nil when ctx ends.
func (n *Netlink) Run(ctx context.Context, matters Filter, notify func()) (err error) {
	for {
		waitErr := n.await(ctx, func() (changed bool) {
			changed, err = n.Changed(matters)
			return changed || err != nil
		})
		if ctx.Err() != nil {
			return nil
		}
		if err := cmp.Or(waitErr, err); err != nil {
			return err
		}
		notify()
	}
}

// TableOf returns the table that an event of nftables is about. The name is empty for the event
// that ends each transaction.
func TableOf(m syscall.NetlinkMessage) (family uint8, name string) {
	const nameAt = 8 // after struct nfgenmsg; the name is the first attribute of each kind of object
	if m.Header.Type&0xff == unix.NFT_MSG_NEWGEN || len(m.Data) < nameAt {
		return 0, ""
	}
	return m.Data[0], unix.ByteSliceToString(m.Data[nameAt:])
}

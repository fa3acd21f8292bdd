package balancer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// eventBytes is room for the events of others' transactions. If some are lost, the table is loaded again.
const eventBytes = 4 << 20

// events are the kernel's reports of changes to nftables.
type events struct {
	conn    *netlink.Conn
	ignored uint32
}

// ignore has the kernel drop the events that a connection causes. Those of a large table would
// overflow the socket, and it would be loaded again without end.
func (e *events) ignore(port uint32) error {
	if e == nil || e.ignored == port {
		return nil
	}
	const sender = 12 // the offset of nlmsg_pid, which the filter reads as big-endian
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: sender, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, port)), SkipTrue: 1},
		bpf.RetConstant{Val: 1<<32 - 1},
		bpf.RetConstant{Val: 0},
	})
	if err == nil {
		err = e.conn.SetBPF(filter)
	}
	if err == nil {
		e.ignored = port
	}
	return err
}

// watch has the table loaded again whenever somebody else changes it, until ctx ends.
func (b *Balancer) watch(ctx context.Context) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return fmt.Errorf("listen for changes to the firewall: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_ = conn.SetReadBuffer(eventBytes) // a smaller one costs only needless loads
	e := &events{conn: conn}
	defer b.distrust(nil)
	b.distrust(e) // nobody has watched until now
	for {
		messages, err := conn.Receive()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !errors.Is(err, unix.ENOBUFS):
			return fmt.Errorf("listen for changes to the firewall: %w", err)
		case (err != nil || slices.ContainsFunc(messages, isOurs)) && b.distrust(e):
			b.log.Info("restoring service addresses after a change to the firewall")
		}
	}
}

// distrust has the table loaded again; false: there is none, or that is already due. e tells of
// the changes after that, and one load does for all that it has told so far.
func (b *Balancer) distrust(e *events) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.events = e; e != nil {
		e.drain()
	}
	if !b.intact || len(b.applied.bridges) == 0 {
		return false
	}
	b.intact = false
	b.damaged.raise()
	return true
}

// isOurs says whether an event is about one of our tables. The table's name is the first
// attribute of each kind of object.
func isOurs(m netlink.Message) bool {
	const name = 8 // after nfgenmsg and the attribute's header
	if len(m.Data) < name || m.Data[0] != unix.NFPROTO_IPV4 {
		return false
	}
	table, _, _ := bytes.Cut(m.Data[name:], []byte{0})
	return string(table) == Table || string(table) == timeoutTable
}

// drain discards the events that have come. If the socket is broken, the next read says so.
func (e *events) drain() {
	raw, err := e.conn.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		for buffer := make([]byte, 1); ; {
			if _, err := unix.Read(int(fd), buffer); err != nil && !errors.Is(err, unix.ENOBUFS) {
				return
			}
		}
	})
}

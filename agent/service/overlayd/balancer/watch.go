package balancer

import (
	"context"
	"encoding/binary"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
)

// eventBytes is room for the events of others' transactions. If some are lost, the table is loaded again.
const eventBytes = 4 << 20

// events are the kernel's reports of changes to nftables.
type events struct {
	*kernelwatch.Netlink
	ignored uint32
}

// ignore has the kernel drop the events that a connection causes. Those of a large table would
// overflow the socket, and it would be loaded again without end.
func (e *events) ignore(port uint32) error {
	if e == nil || e.ignored == port {
		return nil
	}
	const sender = 12 // the offset of nlmsg_pid, which the filter reads as big-endian
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: sender},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, port)), Jt: 1},
		{Code: unix.BPF_RET, K: 1<<32 - 1}, // keep
		{Code: unix.BPF_RET, K: 0},         // drop
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	err := unix.SetsockoptSockFprog(e.Fd(), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	if err == nil {
		e.ignored = port
	}
	return err
}

// watch has the table loaded again whenever somebody else changes it, until ctx ends.
func (b *Balancer) watch(ctx context.Context) error {
	conn, err := kernelwatch.Subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES)
	if err != nil {
		return fmt.Errorf("listen for changes to the firewall: %w", err)
	}
	defer conn.Close()
	if unix.SetsockoptInt(conn.Fd(), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, eventBytes) != nil { // as in a user namespace
		_ = unix.SetsockoptInt(conn.Fd(), unix.SOL_SOCKET, unix.SO_RCVBUF, eventBytes) // a smaller one costs only needless loads
	}
	e := &events{Netlink: conn}
	defer b.distrust(nil)
	b.distrust(e) // nobody has watched until now
	return e.Run(ctx, isOurs, func() {
		if b.distrust(e) {
			b.log.Info("restoring service addresses after a change to the firewall")
		}
	})
}

// distrust has the table loaded again; false: there is none, or that is already due. e tells of
// the changes after that, and one load does for all that it has told so far.
func (b *Balancer) distrust(e *events) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.events = e; e != nil {
		_, _ = e.Changed(nil) // if the socket is broken, the next read says so
	}
	if !b.intact || len(b.applied.bridges) == 0 {
		return false
	}
	b.intact = false
	b.damaged.raise()
	return true
}

// isOurs says whether an event is about one of our tables.
func isOurs(m syscall.NetlinkMessage) bool {
	family, table := kernelwatch.TableOf(m)
	return family == unix.NFPROTO_IPV4 && (table == Table || table == timeoutTable)
}

package tunnel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Events reports changes of the machine's links, addresses and routes.
type Events struct{ socket *os.File }

// Subscribe collects events from now on.
func Subscribe() (Events, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err == nil {
		groups := unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV6_ROUTE
		if err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: uint32(groups)}); err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		return Events{}, fmt.Errorf("watch links and routes: %w", err)
	}
	return Events{os.NewFile(uintptr(fd), "netlink")}, nil
}

// Run calls changed after each event that may concern the tunnel, until ctx ends.
func (e Events) Run(ctx context.Context, changed func()) {
	defer context.AfterFunc(ctx, func() { e.socket.Close() })()
	buffer := make([]byte, 32<<10)
	for {
		n, err := e.socket.Read(buffer)
		if errors.Is(err, os.ErrClosed) {
			return
		}
		messages, cut := syscall.ParseNetlinkMessage(buffer[:max(n, 0)])
		concerned := err != nil || cut != nil // events were lost
		for _, m := range messages {
			concerned = concerned || concerns(m)
		}
		if concerned {
			changed()
		}
	}
}

// concerns leaves out what each start and stop of a container causes: the events of a bridge's
// ports, and their local and link-local routes.
func concerns(m syscall.NetlinkMessage) bool {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		link, err := netlink.LinkDeserialize(nil, m.Data)
		return err != nil || link.Attrs().MasterIndex == 0
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		if len(m.Data) < unix.SizeofRtMsg {
			return true
		}
		const family, table, protocol = 0, 4, 5 // offsets in struct rtmsg
		return m.Data[table] != unix.RT_TABLE_LOCAL && (m.Data[family] == unix.AF_INET || m.Data[protocol] != unix.RTPROT_KERNEL)
	}
	return true
}

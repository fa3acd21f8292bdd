package tunnel

import (
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
)

// Subscribe collects the changes of the machine's links, addresses and routes from now on.
func Subscribe() (*kernelwatch.Netlink, error) {
	return kernelwatch.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
}

// Concerns says whether an event may concern the tunnel. It leaves out what each start and stop of
// a container causes: the events of a bridge's ports, and their local and link-local routes.
func Concerns(m syscall.NetlinkMessage) bool {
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

package conntrack

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/dump"
)

// List returns the entries of the calling thread's network namespace, except those of TCP
// connections that both ends have closed. The kernel replaces these at the next call from their
// port, possibly by an entry that looks the same.
func List() ([]*netlink.ConntrackFlow, error) {
	entries, err := dump.Consistent(func() ([]*netlink.ConntrackFlow, error) {
		return netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	})
	if err != nil {
		return nil, fmt.Errorf("list tracked flows: %w", err)
	}
	return slices.DeleteFunc(entries, func(e *netlink.ConntrackFlow) bool {
		tcp, ok := e.ProtoInfo.(*netlink.ProtoInfoTCP)
		return ok && tcp.State == nl.TCP_CONNTRACK_TIME_WAIT
	}), nil
}

// Filter chooses entries.
type Filter func(*netlink.ConntrackFlow) bool

// Forget deletes the chosen entries of [List].
func Forget(chosen Filter) error {
	entries, err := List()
	if err != nil {
		return err
	}
	socket, err := nl.Subscribe(unix.NETLINK_NETFILTER) // to no events
	if err != nil {
		return fmt.Errorf("delete tracked flows: %w", err)
	}
	defer socket.Close()
	shared := map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: {Socket: socket}}
	for _, e := range entries {
		if !hasPorts(e) || !chosen(e) {
			continue
		}
		request := deletion(e)
		request.Sockets = shared
		if _, err := request.Execute(unix.NETLINK_NETFILTER, 0); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete the tracked flow %s: %w", e, err)
		}
	}
	others := portless(chosen)
	if !slices.ContainsFunc(entries, others.MatchConntrackFlow) {
		return nil
	}
	_, err = dump.Consistent(func() (uint, error) {
		return netlink.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, others)
	})
	if err != nil {
		return fmt.Errorf("delete tracked flows: %w", err)
	}
	return nil
}

// deletion names an entry by its reply direction, which has the translated address.
//
// The library names it by the original direction and the ID. A successor from the same port mostly
// has both: the ID is a hash of that direction and the entry's memory address; see nf_ct_get_id.
func deletion(e *netlink.ConntrackFlow) *nl.NetlinkRequest {
	reply := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_REPLY, nil)
	addresses := reply.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(nl.CTA_IP_V4_SRC, e.Reverse.SrcIP.To4())
	addresses.AddRtAttr(nl.CTA_IP_V4_DST, e.Reverse.DstIP.To4())
	ports := reply.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{e.Reverse.Protocol})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(e.Reverse.SrcPort))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(e.Reverse.DstPort))

	request := nl.NewNetlinkRequest(netlink.ConntrackTable<<8|nl.IPCTNL_MSG_CT_DELETE, unix.NLM_F_ACK)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_INET, Version: nl.NFNETLINK_V0})
	request.AddData(reply)
	if e.Zone != 0 { // a kernel without zones refuses the attribute
		request.AddData(nl.NewRtAttr(nl.CTA_ZONE, nl.BEUint16Attr(e.Zone)))
	}
	return request
}

// hasPorts says whether the library has parsed enough of an entry for deletion to name it.
func hasPorts(e *netlink.ConntrackFlow) bool {
	return e.Forward.Protocol == unix.IPPROTO_TCP || e.Forward.Protocol == unix.IPPROTO_UDP
}

// portless is a filter for the other protocols, such as ICMP.
type portless Filter

func (chosen portless) MatchConntrackFlow(e *netlink.ConntrackFlow) bool {
	return !hasPorts(e) && chosen(e)
}

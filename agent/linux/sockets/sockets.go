package sockets

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Socket is one of the machine's own network.
type Socket struct {
	Bound    netip.Addr
	PeerPort uint16 // zero: it is not connected
	Cgroup   uint64 // the ID of the one in which it was made; zero: unknown
}

// States select sockets, with a bit for each state of TCP.
type States uint32

// The selections.
const (
	All       = ^States(0)
	Listening = States(1 << unix.BPF_TCP_LISTEN)
)

// From linux/inet_diag.h. The netlink library doesn't pass the attribute on.
const (
	requestBytes      = 56 // inet_diag_req_v2
	messageBytes      = 72 // inet_diag_msg
	attributeCgroupID = 21
)

// At returns the "udp" or "tcp" sockets with a local port, those of IPv4 first.
func At(network string, port uint16, states States) (found []Socket) {
	query := make([]byte, requestBytes)
	query[1] = unix.IPPROTO_UDP
	if network == "tcp" {
		query[1] = unix.IPPROTO_TCP
	}
	binary.NativeEndian.PutUint32(query[4:], uint32(states))
	binary.BigEndian.PutUint16(query[8:], port)
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} { // Java reaches IPv4 through the latter
		query[0] = family
		request := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		request.AddRawData(query)
		messages, _ := request.Execute(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY) // a kernel may lack the module
		for _, m := range messages {
			if len(m) >= messageBytes {
				found = append(found, parse(m))
			}
		}
	}
	return found
}

func parse(m []byte) Socket {
	s := Socket{Bound: netip.AddrFrom4([4]byte(m[8:])), PeerPort: binary.BigEndian.Uint16(m[6:])}
	if m[0] == unix.AF_INET6 {
		s.Bound = netip.AddrFrom16([16]byte(m[8:])).Unmap()
	}
	attributes, _ := nl.ParseRouteAttr(m[messageBytes:]) // then there is none
	for _, a := range attributes {
		if a.Attr.Type == attributeCgroupID && len(a.Value) == 8 {
			s.Cgroup = binary.NativeEndian.Uint64(a.Value)
		}
	}
	return s
}

package pathtest

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// Offsets in a packet of IPv4 without options.
const (
	protocolAt = 9
	ipHeader   = 20
	portAt     = ipHeader + 2
	tcpFlagsAt = ipHeader + 13
)

// arrivals is a socket that gets the witness's packets before the machine's firewall does. So it
// tells that firewall from the provider's. Without one, every packet counts as arrived.
type arrivals int

const noArrivals arrivals = -1

// watchArrivals collects the first packets of TCP connections, and the datagrams with a token.
func watchArrivals(own netip.Addr, token uint32) arrivals {
	if !own.Is4() {
		return noArrivals
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return noArrivals
	}
	const syn = 2
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: protocolAt},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.IPPROTO_TCP, Jf: 2},
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: tcpFlagsAt},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jt: 2, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: ipHeader + udpHeader + tokenAt},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: token, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: portAt + 2},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	ipv4 := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP))
	if err != nil || unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: ipv4}) != nil {
		unix.Close(fd)
		return noArrivals
	}
	return arrivals(fd)
}

func (a arrivals) close() { unix.Close(int(a)) }

// missing returns the ports for which surely no packet from another host has arrived at own.
func (a arrivals) missing(own netip.Addr, ports []firewall.Port) []firewall.Port {
	stats, err := unix.GetsockoptTpacketStats(int(a), unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil || stats.Drops > 0 {
		return nil
	}
	ports = slices.Clone(ports)
	protocols := map[byte]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp"}
	packet := make([]byte, portAt+2)
	for range stats.Packets {
		if _, err := unix.Read(int(a), packet); err != nil {
			return nil
		}
		from, to := netip.AddrFrom4([4]byte(packet[12:])), netip.AddrFrom4([4]byte(packet[16:]))
		arrived := firewall.Port{Number: binary.BigEndian.Uint16(packet[portAt:]), Protocol: protocols[packet[protocolAt]]}
		if to == own && from != own {
			ports = slices.DeleteFunc(ports, func(p firewall.Port) bool { return p.Number == arrived.Number && p.Protocol == arrived.Protocol })
		}
	}
	return ports
}

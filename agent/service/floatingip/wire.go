package floatingip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/socket"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// wire sends and hears the claims to one address. It is a packet socket, so neither a firewall nor
// a link that comes and goes concerns it.
type wire struct {
	*socket.Conn
	ip       netip.Addr
	protocol uint16 // in network order
}

// claim is a packet by which a host says that it has the address.
type claim struct {
	link int
	from net.HardwareAddr
}

const (
	ethernetBytes = 6
	advertisement = 136 // the ICMPv6 type
)

func openWire(ip netip.Addr) (*wire, error) {
	protocol := uint16(unix.ETH_P_ARP)
	if ip.Is6() {
		protocol = unix.ETH_P_IPV6
	}
	w := &wire{ip: ip, protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, protocol))}
	filter, err := bpf.Assemble(claimFilter(ip))
	if err == nil {
		w.Conn, err = socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, "packet", nil) // it gets nothing until it is bound
	}
	if err == nil {
		if err = errors.Join(w.SetBPF(filter), w.Bind(&unix.SockaddrLinklayer{Protocol: w.protocol})); err != nil {
			w.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open a packet socket to announce %s: %w", ip, err)
	}
	return w, nil
}

// claimFilter passes ARP packets that are sent by ip, or neighbour advertisements for it.
func claimFilter(ip netip.Addr) (program []bpf.Instruction) {
	require := func(offset, size int, value uint32) {
		program = append(program, bpf.LoadAbsolute{Off: uint32(offset), Size: size},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, bpf.RetConstant{Val: 0})
	}
	offset := 14 // of the sender's address
	if ip.Is6() {
		require(6, 1, unix.IPPROTO_ICMPV6)
		require(40, 1, advertisement)
		offset = 48 // of the target
	}
	for word := range slices.Chunk(ip.AsSlice(), 4) {
		require(offset, 4, binary.BigEndian.Uint32(word))
		offset += 4
	}
	return append(program, bpf.RetConstant{Val: 1})
}

// listen passes claims on until ctx ends.
func (w *wire) listen(ctx context.Context, claims chan<- claim) error {
	for unread := make([]byte, 1); ; {
		_, sender, err := w.Recvfrom(ctx, unread, 0)
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return fmt.Errorf("listen for other hosts with %s: %w", w.ip, err)
		}
		if from, ok := sender.(*unix.SockaddrLinklayer); ok {
			select {
			case claims <- claim{from.Ifindex, from.Addr[:ethernetBytes]}:
			case <-ctx.Done():
			}
		}
	}
}

// announce tells all neighbours on an Ethernet link that the address is there.
func (w *wire) announce(link *netlink.LinkAttrs) (err error) {
	if len(link.HardwareAddr) != ethernetBytes {
		return nil
	}
	to := &unix.SockaddrLinklayer{Protocol: w.protocol, Ifindex: link.Index, Halen: ethernetBytes}
	var packets [][]byte
	if w.ip.Is6() {
		to.Addr, packets = [8]byte{0x33, 0x33, 0, 0, 0, 1}, [][]byte{neighbourAdvertisement(w.ip, link.HardwareAddr)}
	} else { // some devices heed only requests, and some only replies
		to.Addr, packets = [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, [][]byte{gratuitousARP(1, w.ip, link.HardwareAddr), gratuitousARP(2, w.ip, link.HardwareAddr)}
	}
	for _, packet := range packets {
		err = cmp.Or(err, w.Sendto(context.Background(), packet, 0, to))
	}
	return err
}

// gratuitousARP is an announcement as in RFC 5944, section 4.6.
func gratuitousARP(operation byte, ip netip.Addr, hardware net.HardwareAddr) []byte {
	return slices.Concat([]byte{0, unix.ARPHRD_ETHER, 8, 0, ethernetBytes, 4, 0, operation}, hardware, ip.AsSlice(), hardware, ip.AsSlice())
}

// neighbourAdvertisement is an IPv6 packet as in RFC 4861, section 7.2.6.
func neighbourAdvertisement(ip netip.Addr, hardware net.HardwareAddr) []byte {
	const override, targetHardware, hopLimit = 0x20, 2, 255
	ends := slices.Concat(ip.AsSlice(), netip.IPv6LinkLocalAllNodes().AsSlice())
	message := slices.Concat([]byte{advertisement, 0, 0, 0, override, 0, 0, 0}, ip.AsSlice(), []byte{targetHardware, 1}, hardware)
	sum := uint32(len(message) + unix.IPPROTO_ICMPV6)
	for pair := range slices.Chunk(slices.Concat(ends, message), 2) {
		sum += uint32(binary.BigEndian.Uint16(pair))
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(message[2:], ^uint16(sum))
	return slices.Concat([]byte{6 << 4, 0, 0, 0, 0, byte(len(message)), unix.IPPROTO_ICMPV6, hopLimit}, ends, message)
}

package tunnelprobe

import (
	"encoding/binary"
	"net/netip"

	"github.com/clusterd/clusterd/agent/network"
)

// Port is the UDP port at which gateway addresses answer.
const Port = network.ProbePort

const (
	version       = 1
	messageBytes  = 16
	headerBytes   = 20 + 8 // of IPv4 and UDP
	smallestBytes = headerBytes + messageBytes
)

type kind byte

const (
	echo kind = 1 + iota
	inService
)

// message is a request or its answer. Bytes that follow it are padding.
type message struct {
	kind    kind
	answer  bool
	yes     bool // in an answer to inService; see also [message.needsYes]
	id      uint64
	address [4]byte // what inService asks about
}

func (m message) encode() []byte {
	b := []byte{version, byte(m.kind), 0, 0}
	if m.answer {
		b[2] = 1
	}
	if m.yes {
		b[3] = 1
	}
	return append(binary.BigEndian.AppendUint64(b, m.id), m.address[:]...)
}

func decode(b []byte) (message, bool) {
	if len(b) < messageBytes || b[0] != version || kind(b[1]) != echo && kind(b[1]) != inService || b[2] > 1 || b[3] > 1 {
		return message{}, false
	}
	return message{kind(b[1]), b[2] == 1, b[3] == 1, binary.BigEndian.Uint64(b[4:]), [4]byte(b[12:])}, true
}

func udp(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, Port) }

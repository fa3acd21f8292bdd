package channel

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
)

const lineBytesMax = 512

// Destination is a routed port of a machine.
type Destination struct {
	Machine string // its ID, which its certificate must have
	Address netip.AddrPort
	Unit    string // whose port it is; empty: it is a port of the machine
}

// Send writes the first line of a connection.
func (d Destination) Send(to io.Writer) error {
	_, err := fmt.Fprintln(to, strings.TrimSpace(fmt.Sprintf("%s %s %s", d.Machine, d.Address, d.Unit)))
	return err
}

// ReadDestination reads the first line of a connection, and no byte beyond it.
func ReadDestination(from io.Reader) (Destination, error) {
	var line []byte
	for next := make([]byte, 1); len(line) < lineBytesMax; line = append(line, next[0]) {
		if _, err := io.ReadFull(from, next); err != nil {
			return Destination{}, fmt.Errorf("read the destination: %w", err)
		}
		if next[0] == '\n' {
			break
		}
	}
	machine, text, _ := strings.Cut(string(line), " ")
	text, unit, _ := strings.Cut(text, " ")
	address, err := netip.ParseAddrPort(text)
	if err != nil {
		return Destination{}, fmt.Errorf("read the destination: %w", err)
	}
	return Destination{machine, address, unit}, nil
}

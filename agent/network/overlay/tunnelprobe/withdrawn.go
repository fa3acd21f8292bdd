package tunnelprobe

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay"
)

// AwaitWithdrawn returns when no machine of the network, this one included, sends new calls to
// an instance's address, or when ctx ends. It returns the hostnames of the machines that have
// not confirmed that. It doesn't wait for machines that are lost, have no tunnel or are guests.
func AwaitWithdrawn(ctx context.Context, s overlay.State, address netip.Addr) (late []string) {
	waiting := map[netip.Addr]string{s.Own.Gateway(): s.Own.Hostname}
	for _, p := range s.Peers {
		if !p.Lost && p.Key != "" && !p.Guest {
			waiting[p.Gateway()] = p.Hostname
		}
	}
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: s.Own.Gateway().AsSlice()})
	if err == nil && address.Is4() {
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		request := message{kind: inService, id: rand.Uint64(), address: address.As4()}
		// Machines normally follow within milliseconds. In a large network each round costs more.
		pause := 2*time.Millisecond + time.Duration(len(waiting))*50*time.Microsecond
		for ; len(waiting) > 0 && ctx.Err() == nil; pause = min(pause*3/2, max(pause, 50*time.Millisecond)) {
			askAll(conn, request, waiting, pause)
		}
	}
	if err == nil {
		conn.Close()
	}
	return slices.Sorted(maps.Values(waiting))
}

// askAll sends a request to the waiting machines, and removes those that say no within pause.
func askAll(conn *net.UDPConn, request message, waiting map[netip.Addr]string, pause time.Duration) {
	data := request.encode()
	conn.SetDeadline(time.Now().Add(pause))
	for gateway := range waiting {
		conn.WriteToUDPAddrPort(data, udp(gateway)) // an error is as good as a lost packet
	}
	request.answer = true
	for len(waiting) > 0 {
		n, from, err := conn.ReadFromUDPAddrPort(data)
		if err != nil {
			return
		}
		if m, ok := decode(data[:n]); ok && m == request && from.Port() == Port {
			delete(waiting, from.Addr())
		}
	}
}

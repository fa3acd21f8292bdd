package gossip

import (
	"io"
	"log"
	"net"
	"testing"
)

func testTransport(t *testing.T) *transport {
	t.Helper()
	tr, err := listen("127.0.0.1", 0, log.New(io.Discard, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Shutdown() })
	return tr
}

func send(t *testing.T, from, to *transport, packets ...string) {
	t.Helper()
	for _, text := range packets {
		if _, err := from.WriteTo([]byte(text), to.address().String()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEachPacketHasItsOwnSmallBuffer(t *testing.T) {
	from, to := testTransport(t), testTransport(t)
	send(t, from, to, "ping", "", "ack")
	first, second := <-to.PacketCh(), <-to.PacketCh()
	if got := string(first.Buf) + " " + string(second.Buf); got != "ping ack" && got != "ack ping" {
		t.Errorf("got %q, want ping and ack", got)
	}
	if cap(first.Buf) > 64 {
		t.Errorf("%d bytes take %d", len(first.Buf), cap(first.Buf))
	}
	if first.From.String() != from.address().String() {
		t.Errorf("it came from %s, but answers must go to %s", first.From, from.address())
	}
}

func TestShutdownWaitsForNoReceiver(t *testing.T) {
	tr := testTransport(t)
	send(t, tr, tr, "unread")
	conn, err := net.Dial("tcp", tr.address().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := tr.Shutdown(); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("a connection outlives the shutdown")
	}
}

// Gossip takes an address of another length for another machine with the same name.
func TestAdvertisedAddressHasItsShortForm(t *testing.T) {
	tr := testTransport(t)
	for announced, want := range map[string]string{
		"":          "\x7f\x00\x00\x01",
		"127.0.0.9": "\x7f\x00\x00\x09",
		"::1":       string(net.IPv6loopback),
	} {
		ip, port, err := tr.FinalAdvertiseAddr(announced, 0)
		if string(ip) != want || port != tr.address().Port || err != nil {
			t.Errorf("%q: got %v, port %d, %v", announced, []byte(ip), port, err)
		}
	}
}

package balancer

import (
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/overlay"
)

func TestJudge(t *testing.T) {
	made := func(protocol uint8, caller, called, callee netip.Addr) flow {
		from := netip.AddrPortFrom(caller, 4000)
		return flow{protocol, tuple{from, netip.AddrPortFrom(called, 80)}, tuple{netip.AddrPortFrom(callee, 80), from}}
	}
	const tcp, udp = unix.IPPROTO_TCP, unix.IPPROTO_UDP
	outside := netip.MustParseAddr("192.0.2.1")
	without, with := shop(nil, list{client}), shop(nil, list{client, one})
	lost, removed, ownLost := shop(nil, list{client}), shop(nil, list{client}), shop(nil, list{one})
	lost.Peers[1].Lost, removed.Peers, ownLost.Peers[0].Lost = true, removed.Peers[:1], true
	for _, test := range []struct {
		name        string
		flow        flow
		first, then overlay.State
		left        bool // one was running before
		want        string
	}{
		{"datagrams stay with a ready instance", made(udp, client, web, one), shop(list{one}, everybody), shop(list{one, two}, everybody), false, "keep keep"},
		{"datagrams leave a withdrawn instance", made(udp, client, web, one), with, with, false, "forget forget"},
		{"direct datagrams don't", made(udp, client, one, one), with, with, false, "keep keep"},
		{"a connection stays until the instance is gone", made(tcp, client, web, one), with, without, false, "keep reset"},
		{"a flow that missed the table begins again", made(tcp, client, web, web), with, with, false, "forget forget"},
		{"a caller that isn't reported yet is left alone", made(tcp, one, client, client), without, without, false, "keep keep"},
		{"a caller that has left is reset after a moment", made(tcp, one, client, client), without, without, true, "keep reset"},
		{"unless it has restarted with the same address", made(tcp, one, client, client), without, with, true, "keep keep"},
		{"a lost machine needs no memory of its addresses", made(tcp, client, one, one), lost, lost, false, "keep reset"},
		{"nor does a removed one", made(tcp, one, client, client), removed, removed, false, "keep reset"},
		{"this machine knows that it isn't lost", made(tcp, client, one, one), ownLost, ownLost, false, "keep keep"},
		{"flows to the world are not ours", made(tcp, client, outside, outside), lost, lost, false, "keep keep"},
	} {
		var v verdict
		got, now := "", time.Now()
		for _, s := range []overlay.State{test.first, test.then} {
			left := addresses{}
			if test.left && !v.settled[one] {
				left[one] = true
			}
			v, now = judge(describe([]overlay.State{s}), []flow{test.flow}, left, v.suspects, now), now.Add(returnWithin)
			switch {
			case len(v.reset) > 0:
				got += " reset"
			case v.forget[test.flow]:
				got += " forget"
			default:
				got += " keep"
			}
		}
		if got[1:] != test.want {
			t.Errorf("%s:%s, want %s", test.name, got, test.want)
		}
	}

	d, now := describe([]overlay.State{without}), time.Now()
	old, young := made(tcp, one, client, client), made(tcp, one, neighbour, neighbour)
	v := judge(d, []flow{old}, addresses{one: true}, nil, now)
	v = judge(d, []flow{old, young}, addresses{one: true}, v.suspects, now.Add(returnWithin))
	if !v.forget[old] || v.forget[young] || !v.settled[one] {
		t.Errorf("an address that has left, and then made a connection: %+v", v)
	}
}

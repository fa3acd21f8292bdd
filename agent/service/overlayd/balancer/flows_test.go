package balancer

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/overlay"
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

func download() flow {
	from := netip.AddrPortFrom(client, 4000)
	return flow{unix.IPPROTO_TCP, tuple{from, netip.AddrPortFrom(web, 80)}, tuple{netip.AddrPortFrom(one, 80), from}}
}

func TestLingeringIsBounded(t *testing.T) {
	const established, closed = nl.TCP_CONNTRACK_ESTABLISHED, nl.TCP_CONNTRACK_CLOSE_WAIT
	ended, silent := leased(shop(nil, list{client}), 1, 1), leased(shop(nil, list{client}), 1, 0)
	for _, test := range []struct {
		name        string
		state       tcpState
		first, then overlay.State
		after       time.Duration
		want        string
	}{
		{"data may be left", established, ended, ended, lingerMax - 1, "keep keep"},
		{"its time is over", established, ended, ended, lingerMax, "keep reset"},
		{"the FIN has passed", closed, ended, ended, 0, "reset reset"},
		{"the machine has no lease", established, silent, silent, 0, "reset reset"},
		{"the machine loses its lease", established, ended, silent, 0, "keep reset"},
		{"the address runs again", established, ended, leased(shop(nil, everybody), 1, 1), 0, "keep check"},
	} {
		var l lingering
		var got []string
		f, now := download(), time.Now()
		for _, s := range []overlay.State{test.first, test.then} {
			d := describe([]overlay.State{s})
			v := judge(d, []flow{f}, nil, nil, now)
			next, check := l.spare(d, &v, map[flow]tcpState{f: test.state}, now)
			switch {
			case len(v.reset) == 1 && v.forget[f]:
				got = append(got, "reset")
			case len(check) == 1:
				got = append(got, "check")
			case len(v.reset)+len(v.forget) == 0:
				got = append(got, "keep")
			}
			l, now = next, now.Add(test.after)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}

func TestRechecksAreRepeatedAndEnd(t *testing.T) {
	d := describe([]overlay.State{leased(shop(list{one}, everybody), 1, 1)})
	states, began := map[flow]tcpState{download(): nl.TCP_CONNTRACK_ESTABLISHED}, time.Now()
	var r recheck
	var seconds []int
	for old, second := (description{}), 0; second < 600; old, second = d, second+1 {
		if len(r.next(d, returned(old, d), states, began.Add(time.Duration(second)*time.Second))) > 0 {
			seconds = append(seconds, second)
		}
	}
	if want := []int{0, 1, 3, 7, 15, 31, 63}; !slices.Equal(seconds, want) {
		t.Errorf("checked at the seconds %v, want %v", seconds, want)
	}
}

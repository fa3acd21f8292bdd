package proxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// sshRoute has a port that the proxy never opens, so tests bring their own listener on loopback.
const sshRoute = "tcp://:22"

// tcpRig is a rig with one TCP route.
type tcpRig struct {
	*rig
	entry string
}

func newTCPRig(t *testing.T, adjust ...func(*Proxy)) tcpRig { return withTCP(newRig(t, adjust...)) }

func withTCP(r *rig) tcpRig {
	l := r.listen("127.0.0.1:0").(*net.TCPListener)
	go func() {
		for conn, err := l.AcceptTCP(); err == nil; conn, err = l.AcceptTCP() {
			go r.p.serveConnection(conn, 22)
		}
	}()
	return tcpRig{r, l.Addr().String()}
}

// program is an instance whose connections the test serves itself.
type program struct {
	ingress.Instance
	accepted chan *net.TCPConn
}

// programs counts them, since each has its own address. The proxies of other tests probe dead instances,
// and a program that got such a port would take a probe for a caller.
var programs atomic.Uint32

func (r tcpRig) program(name string) program {
	n := programs.Add(1)
	l := r.listen(netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)}).String() + ":0").(*net.TCPListener)
	p := program{instanceAt(name, l.Addr()), make(chan *net.TCPConn, 16)}
	go func() {
		for conn, err := l.AcceptTCP(); err == nil; conn, err = l.AcceptTCP() {
			conn.SetDeadline(time.Now().Add(timeout))
			context.AfterFunc(r.Context(), func() { conn.Close() })
			p.accepted <- conn
		}
	}()
	return p
}

func (r tcpRig) routeTo(entry ingress.Route, instances ...ingress.Instance) {
	r.Helper()
	r.options = options{sshRoute: entry}
	r.route(routes{sshRoute: append([]ingress.Instance{}, instances...)})
}

func (r tcpRig) call(text string) *net.TCPConn { return r.dial(r.entry, text).(*net.TCPConn) }

// connect returns both ends of a connection through the proxy.
func (r tcpRig) connect(to program) (caller, served *net.TCPConn) {
	r.Helper()
	return r.call(""), receive(r.rig, to.accepted)
}

func (r tcpRig) passes(from, to net.Conn, text string) {
	r.Helper()
	io.WriteString(from, text)
	r.reads(to, text)
}

func (r tcpRig) reads(conn net.Conn, text string) {
	r.Helper()
	got := make([]byte, len(text))
	_, err := io.ReadFull(conn, got)
	r.check(err)
	r.want(string(got), text)
}

// rest reads a connection to its end, and says how it has ended.
func rest(conn net.Conn) string {
	text, err := io.ReadAll(conn)
	switch {
	case err == nil:
		return string(text) + "<close>"
	case errors.Is(err, syscall.ECONNRESET):
		return string(text) + "<reset>"
	}
	return string(text) + err.Error()
}

// refusal says how a connection ends on which the caller sends a text. A reset may come before the dial returns.
func (r tcpRig) refusal(text string) string {
	conn, err := net.Dial("tcp", r.entry)
	if err == nil {
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(timeout))
		_, err = io.WriteString(conn, text)
	}
	if errors.Is(err, syscall.ECONNRESET) {
		return "<reset>"
	}
	r.check(err)
	return rest(conn)
}

// getsNothing is due once the proxy is known to have read something that it must hold.
func (r tcpRig) getsNothing(conn net.Conn) {
	r.Helper()
	conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	defer conn.SetReadDeadline(time.Now().Add(timeout))
	if n, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		r.Fatalf("got %d bytes and %v without a confirmation", n, err)
	}
}

func TestTCP_EachDirectionClosesOnItsOwn(t *testing.T) {
	r := newTCPRig(t)
	a := r.program("a")
	r.routeTo(ingress.Route{}, a.Instance)
	for _, callerFirst := range []bool{true, false} {
		caller, served := r.connect(a)
		r.passes(served, caller, "banner")
		ends := []*net.TCPConn{served, caller}
		if callerFirst {
			ends = []*net.TCPConn{caller, served}
		}
		io.WriteString(ends[0], "first")
		ends[0].CloseWrite()
		r.want(rest(ends[1]), "first<close>")
		io.WriteString(ends[1], "second")
		ends[1].Close()
		r.want(rest(ends[0]), "second<close>")
	}
	r.untilLogged(`route="tcp://:22" received=5 bytes=12 `)
	r.until("no connection is left", func() bool { return r.p.tcpClients.Len() == 0 })
}

func TestTCP_LargeStreamsArriveWhole(t *testing.T) {
	sent := make([]byte, 24<<20)
	rand.NewChaCha8([32]byte{1}).Read(sent)
	for name, entry := range map[string]ingress.Route{"plain": {}, "confirmed": confirmedIn(1)} {
		t.Run(name, func(t *testing.T) {
			r := newTCPRig(t)
			close(r.primary.answers) // it confirms everything
			a := r.program("a")
			r.routeTo(entry, a.Instance)
			caller, served := r.connect(a)
			go func() {
				io.Copy(served, served)
				served.Close()
			}()
			go func() {
				caller.Write(sent)
				caller.CloseWrite()
			}()
			if got, err := io.ReadAll(caller); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("got %d of %d bytes, or others: %v", len(got), len(sent), err)
			}
		})
	}
}

func TestTCP_AResetPassesAsOne(t *testing.T) {
	r := newTCPRig(t)
	a := r.program("a")
	r.routeTo(ingress.Route{}, a.Instance)
	for _, byCaller := range []bool{true, false} {
		caller, served := r.connect(a)
		ends := []*net.TCPConn{served, caller}
		if byCaller {
			ends = []*net.TCPConn{caller, served}
		}
		r.passes(ends[0], ends[1], "half of an upload")
		ends[0].SetLinger(0)
		ends[0].Close()
		r.want(rest(ends[1]), "<reset>")
	}
}

func TestTCP_WhatEndsAConnection(t *testing.T) {
	office := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	for name, change := range map[string]func(tcpRig, program){
		"its instance dies":        func(r tcpRig, _ program) { r.routeTo(ingress.Route{}) },
		"its route is removed":     func(r tcpRig, a program) { r.shop(a.Instance) },
		"allow= leaves it out":     func(r tcpRig, a program) { r.routeTo(ingress.Route{Allow: office}, a.Instance) },
		"its route gets confirm=":  func(r tcpRig, a program) { r.routeTo(confirmedIn(1), a.Instance) },
		"its guard can't be known": func(r tcpRig, a program) { r.routeTo(ingress.Route{Refused: "lost"}, a.Instance) },
		"its floating address leaves": func(r tcpRig, _ program) {
			r.check(rpc.Send(r.Context(), r.control, rpc.At(ingress.ShedCall, "127.0.0.1"), api.None{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTCPRig(t)
			a := r.program("a")
			r.routeTo(ingress.Route{}, a.Instance)
			caller, served := r.connect(a)
			r.route(routes{sshRoute: {withdrawn(a.Instance), r.program("b").Instance}, "other.test": {}})
			r.passes(served, caller, "a change of routes ends nothing")
			change(r, a)
			r.want(rest(caller), "<reset>")
			r.want(rest(served), "<reset>")
		})
	}
}

func TestTCP_CallersWaitForAnInstance(t *testing.T) {
	r := newTCPRig(t)
	refusing, _ := r.unanswered("refusing")
	r.routeTo(ingress.Route{}, refusing)
	caller := r.call("early")
	r.untilWaiting(1)
	a := r.program("a")
	r.routeTo(ingress.Route{}, refusing, a.Instance)
	served := receive(r.rig, a.accepted)
	r.reads(served, "early")
	r.passes(served, caller, "late")

	r.routeTo(ingress.Route{})
	impatient := r.call("DECR stock")
	r.untilWaiting(1)
	impatient.SetLinger(0)
	impatient.Close()
	r.routeTo(ingress.Route{}, a.Instance)
	r.untilLogged(clientGone.text)
	r.want(fmt.Sprint(len(a.accepted), " connections"), "0 connections")

	r.route(routes{sshRoute: nil})
	r.want(r.refusal(""), "<reset>")
	r.untilLogged(routeStopped.text)
}

func TestTCP_TheInstanceWithFewestConnectionsGetsTheNext(t *testing.T) {
	r := newTCPRig(t)
	a := r.program("a")
	b := r.program("b")
	r.routeTo(ingress.Route{}, a.Instance)
	for range 3 {
		r.connect(a)
	}
	r.routeTo(ingress.Route{}, a.Instance, b.Instance)
	for range 3 {
		r.connect(b)
	}
}

func TestTCP_ADrainWaitsOnlyForBusyConnections(t *testing.T) {
	r := newTCPRig(t, func(p *Proxy) { p.limits.grace = time.Second })
	a := r.program("a")
	r.routeTo(ingress.Route{}, a.Instance)
	idle, _ := r.connect(a)
	busy, served := r.connect(a)
	r.routeTo(ingress.Route{}, withdrawn(a.Instance))
	drained := r.ask(ingress.DrainedCall, a.Instance)
	idleEnd := later(func() string { return rest(idle) })
	for len(idleEnd) == 0 {
		r.passes(busy, served, "push")
	}
	r.want(<-idleEnd, "<reset>")
	r.passes(served, busy, "done")
	r.want(fmt.Sprint(len(drained)), "0")
	busy.Close()
	served.Close()
	r.check(receive(r.rig, drained))
}

func TestTCP_AllowAndTheCallersAddress(t *testing.T) {
	const header = "PROXY TCP4 %s 198.51.100.1 4711 22\r\n"
	loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	office := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	for name, tt := range map[string]struct {
		trusted, allow []netip.Prefix
		sends, want    string // want is the source in the program's header; empty: the caller is refused
	}{
		"an allowed caller":                 {nil, loopback, "", "127.0.0.1:"},
		"another caller":                    {nil, office, "", ""},
		"a stranger's header":               {nil, office, fmt.Sprintf(header, "192.0.2.7"), ""},
		"a trusted proxy's header":          {loopback, office, fmt.Sprintf(header, "192.0.2.7"), "192.0.2.7:4711"},
		"it names another caller":           {loopback, office, fmt.Sprintf(header, "203.0.113.7"), ""},
		"a trusted proxy that names nobody": {loopback, loopback, "", ""},
		"the same without a guard":          {loopback, nil, "", "127.0.0.1:"},
		"half a header":                     {loopback, nil, "PROXY TCP4 192.0", ""},
	} {
		for _, version := range []route.ProxyProtocol{1, 2} {
			t.Run(name+" "+version.String(), func(t *testing.T) {
				r := newTCPRig(t)
				a := r.program("a")
				a.ProxyProtocol = version
				r.trusted = tt.trusted
				r.routeTo(ingress.Route{Allow: tt.allow}, a.Instance)
				if tt.want == "" {
					r.want(r.refusal(tt.sends), "<reset>")
					r.want(fmt.Sprint(len(a.accepted), " connections"), "0 connections")
					return
				}
				caller := r.call(tt.sends)
				from := bufio.NewReader(receive(r.rig, a.accepted))
				got, err := proxyproto.Read(from)
				r.check(err)
				if got.Version != byte(version) || !strings.HasPrefix(got.SourceAddr.String(), tt.want) {
					t.Errorf("the program gets version %d from %v, want %s", got.Version, got.SourceAddr, tt.want)
				}
				r.want(got.DestinationAddr.String(), "127.0.0.1:22")
				io.WriteString(caller, "payload\n")
				line, _ := from.ReadString('\n')
				r.want(line, "payload\n")
			})
		}
	}
}

func confirmedIn(stretch uint64) ingress.Route {
	return ingress.Route{Confirm: true, ConfirmAlways: true, Datasets: []ingress.Dataset{ordersIn(stretch)}}
}

func TestTCP_BytesWaitForARoundThatBeganAfterThem(t *testing.T) {
	r := newTCPRig(t)
	a := r.program("a")
	r.routeTo(confirmedIn(1), a.Instance)
	caller, served := r.connect(a)
	r.passes(caller, served, "the caller's bytes don't wait")
	io.WriteString(served, "first")
	r.untilAsked(1)
	io.WriteString(served, "second")
	r.getsNothing(caller)
	r.primary.answers <- nil
	r.reads(caller, "first")
	r.untilAsked(2)
	served.Close()
	r.getsNothing(caller)
	r.primary.answers <- nil
	r.reads(caller, "second")
	r.untilAsked(3)
	r.getsNothing(caller)
	r.primary.answers <- nil
	r.want(rest(caller), "<close>")
}

func TestTCP_AFailedConfirmationDropsTheBytesAndTheClose(t *testing.T) {
	for name, fail := range map[string]func(tcpRig, program){
		"the primary has lost the stretch": func(r tcpRig, _ program) { r.primary.answers <- confirm.ErrLost },
		"the table has another stretch":    func(r tcpRig, a program) { r.routeTo(confirmedIn(2), a.Instance) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newTCPRig(t)
			a := r.program("a")
			r.routeTo(confirmedIn(1), a.Instance)
			caller, served := r.connect(a)
			io.WriteString(served, "COMMIT")
			served.Close()
			r.untilAsked(1)
			fail(r, a)
			r.want(rest(caller), "<reset>")
			r.until("a failure is counted", func() bool { // a new table resets the connection first
				var text bytes.Buffer
				r.p.writeMetrics(&text)
				return strings.Contains(text.String(), "confirmation_failures_total{")
			})
			r.wantMetric(`confirmation_failures_total{reason="lost",route="tcp://:22"} 1`)
		})
	}
}

// The program may be a front end that has outlived its database, and would acknowledge what that had.
func TestTCP_AConnectionBelongsToTheStretchInWhichItBegan(t *testing.T) {
	r := newTCPRig(t)
	close(r.primary.answers)
	a := r.program("a")
	r.routeTo(confirmedIn(1), a.Instance)
	caller, served := r.connect(a)
	r.passes(served, caller, "ready")
	r.routeTo(confirmedIn(2), a.Instance)
	r.want(rest(caller), "<reset>")
	r.want(rest(served), "<reset>")
	caller, served = r.connect(a)
	r.passes(served, caller, "ready")
}

func TestTCP_TheOptionCanGoAndComeBack(t *testing.T) {
	r := newTCPRig(t)
	a := r.program("a")
	r.routeTo(confirmedIn(1), a.Instance)
	caller, served := r.connect(a)
	r.routeTo(ingress.Route{}, a.Instance)
	r.passes(served, caller, "at once")
	r.routeTo(confirmedIn(1), a.Instance)
	io.WriteString(served, "held")
	r.untilAsked(1)
	r.getsNothing(caller)
}

func TestTCP_WithoutAStandbyNoConnectionReachesTheProgram(t *testing.T) {
	r := newTCPRig(t, waitsBriefly)
	r.primary.failsChecks.Store(true)
	a := r.program("a")
	r.routeTo(confirmedIn(1), a.Instance)
	r.want(r.refusal("INSERT"), "<reset>")
	r.want(fmt.Sprint(len(a.accepted), " connections"), "0 connections")
	r.untilLogged("its standby is silent")
}

// A connection whose dial began before the withdrawal can report its success while another one waits.
func TestTCP_ALateSuccessDoesNotHideAWaitingCallerFromADrain(t *testing.T) {
	r := newTCPRig(t, func(p *Proxy) {
		p.limits.starved = 100 * time.Millisecond
		p.limits.grace = timeout
	})
	old := r.program("old")
	r.routeTo(ingress.Route{}, old.Instance)
	caller, served := r.connect(old)
	r.passes(caller, served, "connected")
	r.routeTo(ingress.Route{}, withdrawn(old.Instance))
	r.call("")
	for route := range r.p.routing.Load().targets {
		r.until("the caller waits", func() bool { return route.starvedAt.Load() != nil })
		route.starvedAt.Store(nil)
	}
	r.check(receive(r.rig, r.ask(ingress.DrainedCall, old.Instance)))
}

// In a rename, the route has no launched unit until the old one has stopped.
func TestTCP_ABusyConnectionDoesNotKeepOthersOutOfARenamedUnit(t *testing.T) {
	r := newTCPRig(t, func(p *Proxy) {
		p.limits.starved = 100 * time.Millisecond
		p.limits.grace = timeout
	})
	old := r.program("old")
	r.routeTo(ingress.Route{}, old.Instance)
	r.connect(old)
	stopped := r.tableOf(routes{sshRoute: {withdrawn(old.Instance)}})
	stopped.TCP[0].Routes[0].Stopped = true
	r.tables <- stopped
	r.check(receive(r.rig, r.ask(ingress.WithdrawnCall, old.Instance)))
	drained := r.ask(ingress.DrainedCall, old.Instance)
	caller := r.call("")
	r.untilWaiting(1)
	r.check(receive(r.rig, drained))
	renamed := r.program("renamed")
	r.routeTo(ingress.Route{}, renamed.Instance)
	r.passes(receive(r.rig, renamed.accepted), caller, "served")
}

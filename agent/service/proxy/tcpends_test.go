package proxy

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// fill writes until the path takes no more.
func fill(conn net.Conn) {
	defer conn.SetWriteDeadline(time.Now().Add(timeout))
	for err := error(nil); err == nil; {
		conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, err = conn.Write(make([]byte, 64<<10))
	}
}

func reset(conn *net.TCPConn) {
	conn.SetLinger(0)
	conn.Close()
}

func endOf(conn net.Conn) string {
	text := rest(conn)
	return text[max(0, strings.LastIndex(text, "<")):]
}

// The kernel reports a reset to one call only. If that is a write, the next read finds what looks like a close.
func TestTCP_AResetThatAWriteFindsIsNoClose(t *testing.T) {
	r := newTCPRig(t)
	a := r.program("a")
	r.routeTo(ingress.Route{}, a.Instance)
	caller, served := r.connect(a)
	fill(served) // a download to a slow caller
	fill(caller) // so a write to the program is under way
	reset(served)
	r.want(endOf(caller), "<reset>")

	for range 10 {
		caller, served := r.connect(a)
		r.passes(caller, served, "half of an upload")
		fill(served)
		reset(caller)
		r.want(endOf(served), "<reset>")
	}
}

func TestTCP_AnAnswerArrivesAlthoughASlowCallerSendsOn(t *testing.T) {
	const size = 1 << 20
	for name, entry := range map[string]ingress.Route{"plain": {}, "confirmed": confirmedIn(1)} {
		t.Run(name, func(t *testing.T) {
			r := newTCPRig(t)
			close(r.primary.answers) // it confirms everything
			a := r.program("a")
			r.routeTo(entry, a.Instance)
			caller, served := r.connect(a)
			served.Write(make([]byte, size))
			served.SetLinger(int(timeout.Seconds())) // so Close returns when the proxy has all
			served.Close()
			fill(caller)
			if n, err := io.CopyN(io.Discard, caller, size); err != nil {
				t.Errorf("got %d of %d bytes: %v", n, size, err)
			}
		})
	}
}

// A client that only writes, as for syslog, learns of a close by a write that fails.
func TestTCP_WritesToAClosedProgramFail(t *testing.T) {
	for _, isFar := range []bool{false, true} {
		t.Run(fmt.Sprint("encrypted: ", isFar), func(t *testing.T) {
			far := newFarRig(t)
			r := withTCP(far.rig)
			a := r.program("a")
			if isFar {
				a.Instance = far.far(a.Instance)
			}
			r.routeTo(ingress.Route{}, a.Instance)
			caller, served := r.connect(a)
			caller.SetDeadline(time.Time{})
			r.passes(caller, served, "line\n")
			served.Close()
			r.until("a write fails", func() bool {
				_, err := io.WriteString(caller, "line\n")
				return err != nil
			})
		})
	}
}

func TestTCP_HalfClosesPassTheEncryptedPath(t *testing.T) {
	far := newFarRig(t)
	r := withTCP(far.rig)
	a := r.program("a")
	r.routeTo(ingress.Route{}, far.far(a.Instance))
	caller, served := r.connect(a)
	io.WriteString(caller, "question")
	caller.CloseWrite()
	r.want(rest(served), "question<close>")
	io.WriteString(served, "answer")
	served.Close()
	r.want(rest(caller), "answer<close>")
	r.want(fmt.Sprint(far.carried.Load(), " encrypted"), "1 encrypted")
}

func TestTCP_IdleConnectionsKeepNoBuffers(t *testing.T) {
	const connections = 200
	r := withTCP(startRig(t)) // not beside other tests, which would be counted
	a := r.program("a")
	r.routeTo(ingress.Route{}, a.Instance)
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // the second empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	for range connections {
		caller, served := r.connect(a)
		r.passes(caller, served, strings.Repeat("q", 5000))
		r.passes(served, caller, strings.Repeat("a", 5000))
	}
	if each := (heap() - before) / connections; each > 16<<10 {
		t.Errorf("an idle connection keeps %d KiB", each>>10)
	}
}

// A plain service can have the port of its own route, on a machine that has become an ingress machine later.
func TestTCP_TheProxyDoesNotCallItself(t *testing.T) {
	r := newRig(t, waitsBriefly)
	go r.p.ServeTCP(t.Context())
	service := r.listen("127.0.0.1:0")
	port := service.Addr().(*net.TCPAddr).AddrPort().Port()
	r.route(routes{route.TCP(port).String(): {instanceAt("a", service.Addr())}})
	service.Close()
	r.until("the proxy has the port", func() bool { return r.p.ports.Has(port) })
	r.want(rest(r.dial(service.Addr().String(), "")), "<reset>")
	r.untilLogged(noInstance.text)
}

func TestTCP_AResetThatTheReceiversWriteFindsIsNoClose(t *testing.T) {
	far := newFarRig(t)
	r := withTCP(far.rig)
	a := r.program("a")
	r.routeTo(ingress.Route{}, far.far(a.Instance))
	caller, served := r.connect(a)
	fill(served) // a download to a slow caller
	fill(caller) // so a write to the program is under way
	reset(served)
	r.want(endOf(caller), "<reset>")
}

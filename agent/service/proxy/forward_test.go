package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/ingress"
)

// unanswered returns an instance whose port refuses connections until its socket listens.
func (r *rig) unanswered(name string) (_ ingress.Instance, socket int) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	r.check(err)
	r.Cleanup(func() { unix.Close(socket) })
	r.check(unix.Bind(socket, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := unix.Getsockname(socket)
	r.check(err)
	return instanceAt(name, &net.TCPAddr{IP: net.IP{127, 0, 0, 1}, Port: bound.(*unix.SockaddrInet4).Port}), socket
}

// blackHole returns an instance that drops each SYN, because its queue is full.
func (r *rig) blackHole() ingress.Instance {
	hole, socket := r.unanswered("hole")
	r.check(unix.Listen(socket, 0))
	r.dial(hole.Address.String(), "")
	return hole
}

func TestRequestsWaitForAnInstance(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.routeWaiting = 2 })
	shop := r.named("shop")
	r.shop(withdrawn(shop))
	first, second := r.start("POST", "/", "one"), r.start("GET", "/", "")
	r.untilWaiting(2)
	r.wantRefusal(receive(r, r.start("GET", "/", "")), tooManyWait)
	r.shop(shop)
	r.want(receive(r, first), "200 shop / one")
	r.want(receive(r, second), "200 shop /")

	r.shop()
	gone := r.dial(r.secure, "GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n")
	waiting := r.start("GET", "/", "")
	r.untilWaiting(2)
	gone.Close()
	r.untilLogged("status=499")
	r.route(routes{"shop.test": nil})
	r.wantRefusal(receive(r, waiting), routeStopped)
}

func TestWaitingEnds(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.wait = 50 * time.Millisecond })
	refusing, _ := r.unanswered("refusing")
	for _, i := range []ingress.Instance{withdrawn(r.named("shop")), refusing} {
		r.shop(i)
		r.wantRefusal(receive(r, r.start("POST", "/", "body")), noInstance)
	}
}

func TestUnreachedRequestGoesElsewhere(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.dial = 500 * time.Millisecond })
	refusing, _ := r.unanswered("refusing")
	r.shop(refusing, r.blackHole(), r.named("shop"))
	body := strings.Repeat("0123456789", 20000)
	for _, client := range []*http.Client{r.h1, r.h2, r.h1, r.h2, r.h1, r.h2} {
		r.want(call(client, "POST", "https://shop.test/", body), "200 shop / "+body)
	}
	for key, i := range r.p.routing.Load().instances {
		if key.Unit != "shop.service" && !i.avoided.Load() {
			t.Errorf("%s is not avoided", key.Unit)
		}
	}
}

func TestRequestWaitsUntilItsInstanceListens(t *testing.T) {
	r := newRig(t)
	late, socket := r.unanswered("late")
	r.shop(late)
	answer := r.start("POST", "/", "body")
	r.untilWaiting(1)
	r.check(unix.Listen(socket, 8))
	shared, err := unix.Dup(socket)
	r.check(err)
	file := os.NewFile(uintptr(shared), "late")
	defer file.Close()
	l, err := net.FileListener(file)
	r.check(err)
	defer l.Close()
	go http.Serve(l, says("late"))
	r.want(receive(r, answer), "200 late / body")
}

func TestOnlyIdempotentRequestsAreRepeated(t *testing.T) {
	r := newRig(t)
	var crashes, seen atomic.Int32
	r.shop(r.instance("shop", func(w http.ResponseWriter, req *http.Request) {
		if seen.Add(1) <= crashes.Load() {
			io.Copy(io.Discard, req.Body)
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Connection", "close")
		says("shop")(w, req)
	}))
	failed := fmt.Sprint("502 ", noAnswer.text)
	for _, c := range []struct {
		method, body  string
		crashes, seen int32
		want          string
	}{
		{"POST", "body", 1, 1, failed},
		{"POST", "", 1, 1, failed},
		{"GET", "", 1, 2, "200 shop /"},
		{"PUT", "body", 2, 3, "200 shop / body"},
		{"PUT", strings.Repeat("x", replayBytesMax+1), 1, 1, failed},
		{"GET", "", 9, 1 + repeatsMax, failed},
	} {
		crashes.Store(c.crashes)
		seen.Store(0)
		if got := receive(r, r.start(c.method, "/", c.body)); got != c.want || seen.Load() != c.seen {
			t.Errorf("%s of %d bytes: got %.50q after %d attempts, want %q after %d", c.method, len(c.body), got, seen.Load(), c.want, c.seen)
		}
	}
}

func TestLinkKnowsWhatCameAfterTheClose(t *testing.T) {
	r := newRig(t)
	l := r.listen("127.0.0.1:0")
	for _, c := range []struct {
		name, order string
		unreached   bool
	}{
		{"closed before the request", "close write", true},
		{"nothing written", "close", true},
		{"closed after reading", "write read close", false},
		{"closed with a part unread", "write write read close", false},
	} {
		link := newLink(r.dial(l.Addr().String(), "").(*net.TCPConn))
		server, err := l.Accept()
		r.check(err)
		link.Write([]byte("earlier"))
		io.ReadFull(server, make([]byte, len("earlier")))
		offset := link.written.Load()
		for step := range strings.FieldsSeq(c.order) {
			switch step {
			case "write":
				link.Write([]byte("x"))
			case "read":
				server.Read(make([]byte, 1))
			case "close":
				server.Close()
			}
		}
		io.Copy(io.Discard, link)
		if got := link.abandon(offset); got != c.unreached {
			t.Errorf("%s: unreached is %v", c.name, got)
		}
	}
}

func TestPostSurvivesTheCloseOfAnIdleConnection(t *testing.T) {
	needs.Root(t)
	r := newRig(t, func(p *Proxy) { p.limits.instanceIdle = time.Hour })
	l := r.listen("127.0.0.1:0")
	r.shop(instanceAt("shop", l.Addr()))
	serve := func() net.Conn {
		conn, err := l.Accept()
		r.check(err)
		req, err := http.ReadRequest(bufio.NewReader(conn))
		r.check(err)
		body, _ := io.ReadAll(req.Body)
		fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		return conn
	}
	l.(*net.TCPListener).SetDeadline(time.Now().Add(timeout))
	first := r.start("POST", "/", "first")
	idle := serve()
	r.want(receive(r, first), "200 first")

	// The filter stands for the network's delay: the request is under way when the instance closes.
	raw, err := idle.(*net.TCPConn).SyscallConn()
	r.check(err)
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	r.check(err)
	second := r.start("POST", "/", "second")
	r.until("the request is under way", func() bool { return hasUnacknowledged(idle.RemoteAddr()) })
	idle.Close()
	defer serve().Close()
	r.want(receive(r, second), "200 second")
}

// hasUnacknowledged says whether the socket with this local address has bytes in its send queue.
func hasUnacknowledged(local net.Addr) bool {
	table, _ := os.ReadFile("/proc/net/tcp")
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); strings.HasSuffix(f[1], fmt.Sprintf(":%04X", local.(*net.TCPAddr).Port)) && !strings.HasPrefix(f[4], "00000000:") {
			return true
		}
	}
	return false
}

func TestLeastBusyInstanceIsPreferred(t *testing.T) {
	r := newRig(t)
	slow, arrived, release := r.holding("slow")
	r.shop(slow)
	held := r.start("GET", "/hold", "")
	receive(r, arrived)
	r.shop(slow, r.named("free"), withdrawn(r.named("sick")))
	for range 6 {
		r.want(receive(r, r.start("GET", "/", "")), "200 free /")
	}
	release()
	r.want(receive(r, held), "200 slow /hold")
}

func TestRequestsToAnInstanceThatLeftAreCancelled(t *testing.T) {
	r := newRig(t)
	dead, arrived, _ := r.holding("dead")
	r.shop(dead)
	get, post := r.start("GET", "/hold", ""), r.start("POST", "/hold", "body")
	receive(r, arrived)
	receive(r, arrived)
	r.shop(r.named("next"))
	r.want(receive(r, get), "200 next /hold")
	r.wantRefusal(receive(r, post), noAnswer)
}

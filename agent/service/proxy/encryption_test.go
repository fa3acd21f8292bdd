package proxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/agent/service/backends/channel"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
)

const (
	proxyMachine = "00000000000000000000000000000001"
	unitMachine  = "00000000000000000000000000000002"
)

// farRig is a rig whose instances are on another machine, behind the real sender and receiver.
type farRig struct {
	*rig
	authority *pki.Authority
	receiver  backends.Receiver
	local     backends.Directory // of the proxy's machine
	port      net.Listener       // the receiver's
	carried   atomic.Int64       // connections
}

func newFarRig(t *testing.T) *farRig {
	dir, err := os.MkdirTemp("", "proxy")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	r := &farRig{rig: newRig(t, func(p *Proxy) {
		p.Backends = filepath.Join(dir, "s")
		p.isOwn = func(netip.AddrPort) bool { return false }
		p.limits.wait = 2 * time.Second
	})}
	r.authority, err = pki.NewAuthority("c1", "test", time.Now())
	r.check(err)
	r.receiver = backends.Receiver{PKI: r.credentials(unitMachine), Directory: backends.Directory(t.TempDir())}
	r.openPort("127.0.0.1:0")
	socket, err := net.Listen("unix", r.p.Backends)
	r.check(err)
	t.Cleanup(func() { socket.Close() })
	r.local = backends.Directory(t.TempDir())
	sender := backends.Sender{
		PKI: r.credentials(proxyMachine), Port: r.port.Addr().(*net.TCPAddr).AddrPort().Port(), Directory: r.local,
	}
	go carryAll(socket, sender.Carry)
	return r
}

func carryAll(l net.Listener, carry func(net.Conn)) {
	for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
		go carry(conn)
	}
}

func (r *farRig) openPort(address string) {
	r.port = r.listen(address)
	go carryAll(r.port, func(conn net.Conn) {
		r.carried.Add(1)
		r.receiver.Carry(conn)
	})
}

func (r *farRig) credentials(machine string) pki.Dir {
	id := pki.Identity{Cluster: "c1", Role: pki.Machine, Name: machine}
	certificate, key, err := r.authority.NewCertificate(id, nil, time.Now())
	r.check(err)
	dir := pki.Dir{Path: r.TempDir()}
	r.check(dir.Write(pki.CACertificate, r.authority.CertificatePEM()))
	r.check(errors.Join(dir.Write(pki.MachineCertificate, certificate), dir.Write(pki.MachineKey, key)))
	return dir
}

func (r *farRig) far(i ingress.Instance) ingress.Instance {
	if at := r.port.Addr().(*net.TCPAddr).AddrPort(); at.Addr() != i.Address.Addr() { // that is its machine's
		r.openPort(netip.AddrPortFrom(i.Address.Addr(), at.Port()).String())
	}
	r.check(r.receiver.Directory.SetPorts(i.Unit, []uint16{i.Address.Port()}))
	i.Machine = unitMachine
	i.Relayed = true
	return i
}

func (r *farRig) dialChannel(machine string, at netip.AddrPort) (*channel.Conn, error) {
	return channel.Dial(context.Background(), r.p.Backends, channel.Destination{Machine: machine, Address: at})
}

func TestEncryptedCalls(t *testing.T) {
	r := newFarRig(t)
	r.shop(r.far(r.named("shop")))
	large := strings.Repeat("0123456789", 300_000)
	r.want(receive(r.rig, r.start("POST", "/", large)), "200 shop / "+large)
	if r.carried.Load() == 0 {
		t.Error("the request has bypassed the receiver")
	}

	r.shop(r.far(r.instance("early", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	})))
	r.want(receive(r.rig, r.start("POST", "/", large)), "413 too large")
}

func TestRequestsOutlastTheSwitchToEncryption(t *testing.T) {
	r := newFarRig(t)
	shop, arrived, release := r.holding("shop")
	shop = r.far(shop)
	before := shop
	before.Relayed = false
	r.shop(before)
	held := r.start("POST", "/hold", "")
	receive(r.rig, arrived)
	r.want(receive(r.rig, r.start("GET", "/", "")), "200 shop /") // it leaves an idle connection
	r.shop(shop)
	release()
	r.want(receive(r.rig, held), "200 shop /hold")
	r.want(receive(r.rig, r.start("GET", "/", "")), "200 shop /")
	if n := r.carried.Load(); n != 1 {
		t.Errorf("%d encrypted connections, want 1", n)
	}
}

func TestNoRequestTravelsInPlainText(t *testing.T) {
	r := newFarRig(t)
	r.port.Close()
	r.shop(r.far(r.named("shop")))
	r.wantRefusal(receive(r.rig, r.start("POST", "/", "")), noInstance)
	r.openPort(r.port.Addr().String())
	r.want(receive(r.rig, r.start("POST", "/", "")), "200 shop /")
}

func TestCallsByTheNameOfTheUnit(t *testing.T) {
	r := newFarRig(t)
	for machine, directory := range map[registry.MachineID]backends.Directory{
		unitMachine: r.receiver.Directory, proxyMachine: r.local,
	} {
		shop := r.named("shop")
		shop.Machine = machine
		shop.Relayed = true
		shop.ByUnit = true
		r.shop(shop)
		r.wantRefusal(receive(r.rig, r.start("POST", "/", "")), noInstance)
		target := backends.Target{Loopback: shop.Address.Addr()}
		r.check(directory.SetTargets(shop.Unit, map[uint16]backends.Target{shop.Address.Port(): target}))
		r.want(receive(r.rig, r.start("POST", "/", "")), "200 shop /")

		other := channel.Destination{Machine: string(machine), Address: shop.Address, Unit: "other.service"}
		if _, err := channel.Dial(t.Context(), r.p.Backends, other); err == nil {
			t.Errorf("%s: the port is reached under the name of another unit", machine)
		}
	}
}

func TestReceiverRefuses(t *testing.T) {
	r := newFarRig(t)
	shop := r.far(r.named("shop"))
	private := r.named("private")
	refuses := func(machine string, at netip.AddrPort, want string) {
		t.Helper()
		_, err := r.dialChannel(machine, at)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	refuses(unitMachine, private.Address, "has no route")
	refuses(proxyMachine, shop.Address, "another machine has its address")
	r.check(r.receiver.Directory.SetPorts(shop.Unit, nil))
	refuses(unitMachine, shop.Address, "has no route")
	r.check(r.receiver.Directory.SetCallers(&registry.Ingress{MachineIds: []string{unitMachine}}))
	refuses(unitMachine, shop.Address, "as an ingress machine")
	r.check(r.receiver.PKI.WriteRevoked(pki.RemovedMachines, "c1", pki.Revoked{proxyMachine: time.Now().Add(time.Minute)}))
	refuses(unitMachine, shop.Address, "was removed")
}

func TestEncryptedLinkKnowsWhatCameAfterTheClose(t *testing.T) {
	r := newFarRig(t)
	l := r.listen("127.0.0.1:0")
	shop := r.far(instanceAt("shop", l.Addr()))
	for _, isRead := range []bool{false, true} {
		conn, err := r.dialChannel(unitMachine, shop.Address)
		r.check(err)
		link := newEncryptedLink(conn)
		server, err := l.Accept()
		r.check(err)
		lines := bufio.NewScanner(server)
		io.WriteString(link, "earlier\n")
		lines.Scan()
		offset := link.written.Load()
		if isRead {
			io.WriteString(link, "request\n")
			lines.Scan()
		}
		server.Close()
		io.Copy(io.Discard, link)
		io.WriteString(link, "more\n")
		if unreached := link.abandon(offset); unreached == isRead {
			t.Errorf("read: %v, but unreached: %v", isRead, unreached)
		}
	}
}

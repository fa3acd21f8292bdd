package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/clusterd/clusterd/agent/ingress/duplex"
	"github.com/clusterd/clusterd/agent/service/proxy/accesslog"
	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/clients"
	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

var (
	errNoPort    = errors.New("the port has no route")
	errProxyLeft = errors.New("the proxy has stopped, or the floating address has left its machine")
)

// connection is a caller's connection to a TCP route.
type connection struct {
	p      *Proxy
	conn   *clients.Conn
	socket *duplex.Socket // of conn
	host   route.Host
	begun  time.Time
	caller caller

	target  *target
	flight  *flight
	ticket  *confirmwait.Ticket // nil: the program's bytes pass at once; it doesn't change during a flight
	traffic duplex.Traffic
	isHeld  atomic.Bool // bytes of the program wait for a confirmation
}

// ServeTCP serves the TCP routes until ctx ends. Their connections outlast it; see [Proxy.Retire].
func (p *Proxy) ServeTCP(ctx context.Context) { p.ports.Run(ctx) }

func (p *Proxy) serveConnection(accepted *net.TCPConn, port uint16) {
	_ = accepted.SetLinger(0) // a refusal is a reset; a connection that is gone needs none
	conn := p.tcpClients.Add(accepted)
	if conn == nil {
		return
	}
	conn.Begin()
	conn.BecomeStream()
	c := &connection{p: p, conn: conn, host: route.TCP(port).Host, begun: time.Now()}
	c.finish(c.serve())
}

func (c *connection) serve() error {
	if err := c.identifyCaller(); err != nil {
		return err
	}
	c.socket = duplex.NewSocket(c.conn.TCPConn, c.conn.ReadAhead())
	ctx, connected, err := c.connect()
	c.countTraffic(err)
	if err != nil {
		return err
	}
	program := connected.asSide()
	defer c.flight.end()
	c.target.tcpOpen.Add(1)
	defer c.target.tcpOpen.Add(-1)
	if c.ticket == nil {
		return duplex.Join(ctx, c.socket, program, &c.traffic)
	}
	confirming, cancel := context.WithCancel(context.Background())
	defer cancel()
	wait := func() error { return c.awaitConfirmation(confirming) }
	held := heldSide{program, confirmwait.NewStream(program, wait, c.p.budgetOf(c.target)), cancel}
	return duplex.Join(ctx, c.socket, held, &c.traffic)
}

// identifyCaller gives a trusted proxy time to name its caller. Many programs speak first, so it
// may be that no byte comes.
func (c *connection) identifyCaller() error {
	if err := c.conn.AwaitSource(c.p.limits.preamble); err != nil {
		return err
	}
	c.caller = caller{client: c.conn.Peer, table: c.p.routing.Load().table, conn: c.conn}
	if source, _ := c.conn.Source(); source.IsValid() {
		c.caller.client = source
	} else { // the address of a proxy may be in an allowed network, and would admit all its callers
		c.caller.unknown = c.p.trusts(c.conn.Peer)
	}
	return nil
}

// admit returns the connection's route in r, or why it may not pass.
func (c *connection) admit(r *routing) (*target, error) {
	if len(r.hosts[c.host]) == 0 {
		return nil, errNoPort
	}
	t := r.hosts[c.host][0]
	if !t.isGuarded() {
		return t, nil
	}
	if denied := t.guard.CheckAddress(accessrule.Request{Client: c.caller.known(),
		Origin: c.caller.origin}); denied != nil {
		return t, denied
	}
	return t, nil
}

// mustEnd implements passenger. Bytes that have passed unconfirmed belong to no term, so a route that
// gets confirm= ends its connections. So does the end of their term: no further answer could pass.
func (c *connection) mustEnd(r *routing) bool {
	t, err := c.admit(r)
	if err != nil || c.ticket.IsLost() {
		return true
	}
	return t.confirm != nil && c.ticket == nil
}

// isIdle implements passenger.
func (c *connection) isIdle(grace time.Duration) bool {
	return !c.isHeld.Load() && c.traffic.Silence() >= grace
}

// connect tries instances until one takes the connection. It waits for one if it must. The context is
// that of the flight.
func (c *connection) connect() (context.Context, *link, error) {
	deadline := time.After(c.p.limits.wait)
	var doubt *time.Timer
	for {
		changed := *c.p.changed.Load() // before the routing, so that no change is missed
		t, err := c.admit(c.p.routing.Load())
		c.target = t
		if err != nil {
			return nil, nil, err
		}
		// While its last instance drains, a renamed unit may be about to follow. Callers that wait end the drain.
		if t.stopped && len(t.all) == 0 {
			return nil, nil, routeStopped
		}
		unconfirmable := c.noteDatasets()
		if errors.Is(unconfirmable, confirmwait.ErrLongPause) {
			return nil, nil, c.refuseUnconfirmable(unconfirmable)
		}
		if unconfirmable == nil {
			if ctx, program := c.tryInstances(); program != nil {
				return ctx, program, nil
			}
		}
		if doubt == nil {
			doubt = time.AfterFunc(portTestMax, func() { c.doubtUnlessLeft(t) })
			defer doubt.Stop()
		}
		refused := c.p.awaitChange(context.Background(), t, c.ticket, changed, deadline)
		if refused != nil && unconfirmable != nil {
			return nil, nil, c.refuseUnconfirmable(unconfirmable)
		}
		if refused != nil {
			return nil, nil, refused
		}
		if c.socket.IsGone() { // nobody would learn what its bytes have done
			return nil, nil, clientGone
		}
	}
}

// portTestMax is how long a test of a port keeps its connection open.
const portTestMax = time.Second

// doubtUnlessLeft is for a caller that waits for an instance. The cluster itself tests each new port, and
// that must not turn a program's slow start into an outage.
func (c *connection) doubtUnlessLeft(t *target) {
	if !c.socket.HasLeftSilently() {
		c.p.outages.Doubt(&t.allRequests)
	}
}

// noteDatasets ties the connection to the present terms of its route's datasets.
func (c *connection) noteDatasets() error {
	if c.target.confirm == nil {
		c.ticket.Close()
		c.ticket = nil
		return nil
	}
	if c.ticket == nil {
		c.ticket = c.p.barriers.Open()
	}
	err := c.ticket.Note(c.target.name)
	if err != nil {
		c.p.outages.Doubt(&c.target.writes)
	}
	return err
}

func (c *connection) refuseUnconfirmable(why error) error {
	c.target.confirm.unready.Add(1)
	return why
}

// tryInstances tries each ready instance at most once; nil: none has taken the connection.
func (c *connection) tryInstances() (context.Context, *link) {
	t := c.target
	if len(t.ready) > 0 { // else see doubtUnlessLeft
		c.p.outages.Doubt(&t.allRequests)
	}
	for range t.ready {
		i := t.leastBusy(t.ready, nil) // one that has failed is avoided until it answers again
		if i == nil {
			break
		}
		ctx, cancel := context.WithCancelCause(context.Background())
		c.traffic.Touch()
		f := i.begin(c, false, cancel)
		if f == nil {
			cancel(nil)
			continue
		}
		if program, err := c.open(ctx, i); err == nil {
			c.flight = f
			t.starvedAt.Store(nil)
			c.p.outages.Clear(&t.allRequests)
			return ctx, program
		}
		f.end()
	}
	return nil, nil
}

// open connects a flight that has just begun.
func (c *connection) open(ctx context.Context, i *instance) (*link, error) {
	if c.mustEnd(c.p.routing.Load()) { // enforceGuards may have missed this flight
		return nil, guardChanged
	}
	conn, err := i.dial(ctx, "", "")
	if err != nil {
		return nil, err
	}
	if i.proxyProtocol != 0 {
		_, _ = c.header(i.proxyProtocol).WriteTo(conn) // the next read finds a connection that is gone
	}
	return conn.(*link), nil
}

// header names the caller, and the address that it has called.
func (c *connection) header(version route.ProxyProtocol) *proxyproto.Header {
	source := netip.AddrPortFrom(c.caller.client, c.conn.SourcePort())
	called := netip.AddrPortFrom(c.conn.Local(), c.host.TCPPort())
	if source.Addr().Is4() != called.Addr().Is4() { // a trusted proxy has changed the family
		unspecified := netip.IPv6Unspecified()
		if source.Addr().Is4() {
			unspecified = netip.IPv4Unspecified()
		}
		called = netip.AddrPortFrom(unspecified, called.Port())
	}
	return proxyproto.HeaderProxyFromAddrs(byte(version), net.TCPAddrFromAddrPort(source), net.TCPAddrFromAddrPort(called))
}

func (c *connection) awaitConfirmation(ctx context.Context) error {
	c.isHeld.Store(true)
	defer c.isHeld.Store(false)
	defer c.traffic.Touch()
	c.p.outages.Doubt(&c.target.writes)
	err := c.p.awaitStream(ctx, c.target.confirm, c.ticket)
	if err == nil {
		c.p.outages.Clear(&c.target.writes)
	}
	return err
}

func (c *connection) finish(problem error) {
	c.conn.Close()
	c.conn.End(true)
	c.ticket.Close()
	if denied, isDenied := errors.AsType[*accessrule.Denial](problem); isDenied {
		c.target.denials[denied.Reason].Add(1)
	}
	if c.target != nil {
		c.target.tcpEnded.Add(1)
	}
	entry := accesslog.Entry{
		Client: c.caller.client, Route: string(c.host), Took: time.Since(c.begun),
		Bytes: c.traffic.ToCaller.Load(), Received: c.traffic.ToProgram.Load(),
	}
	if !entry.Client.IsValid() {
		entry.Client = c.conn.Peer
	}
	if c.flight != nil {
		entry.Unit = string(c.flight.to.Unit)
		entry.Instance = c.flight.to.hostPort
	}
	if errors.Is(problem, net.ErrClosed) { // by endClients
		problem = errProxyLeft
	}
	if problem != nil {
		entry.Problem = problem.Error()
	}
	c.p.Access.Add(entry)
}

// heldSide is a connection to a program whose bytes wait for confirmations.
type heldSide struct {
	duplex.Side
	stream   *confirmwait.Stream
	endWaits context.CancelFunc
}

func (h heldSide) Next() ([]byte, error) { return h.stream.Next() }

func (h heldSide) Close() error {
	h.endWaits()
	return h.stream.Close()
}

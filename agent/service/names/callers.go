package names

import (
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Callers decides who may ask, and how much, so that no client can starve the others.
type Callers struct {
	inside func(netip.Addr) bool

	mu    sync.Mutex
	known map[netip.Addr]*caller
}

const (
	// questionsMax is how many questions of one address are answered in a second. Further
	// ones wait: a server that is always busy gets the processor late, for everybody.
	questionsMax = 5000
	// passedMax is how many of its questions are with other servers at one time, and
	// connectionsMax how many connections it may have.
	passedMax      = 256
	connectionsMax = 64
	// callersMax bounds how many addresses are remembered, and insideFor how long it is
	// remembered that one of them may ask.
	callersMax = 4096
	insideFor  = 5 * time.Second
	// outsideFor is how long a refusal is remembered. It may come from a failed listing, so it
	// must be over when a resolver asks again.
	outsideFor = 500 * time.Millisecond
)

type caller struct {
	inside      bool
	looked      time.Time
	questions   *rate.Limiter
	passed      int
	connections int
}

// NewCallers admits the addresses for which inside is true.
func NewCallers(inside func(netip.Addr) bool) *Callers {
	return &Callers{inside: inside, known: map[netip.Addr]*caller{}}
}

// find returns what is known of an address; nil: it may not ask. c.mu is held.
func (c *Callers) find(address netip.Addr) *caller {
	address, now := address.Unmap().WithZone(""), time.Now()
	from := c.known[address]
	if from == nil {
		if len(c.known) >= callersMax {
			c.dropIdle()
		}
		from = &caller{questions: rate.NewLimiter(questionsMax, questionsMax/10)}
		c.known[address] = from
	}
	if age := now.Sub(from.looked); age > insideFor || !from.inside && age > outsideFor {
		from.inside, from.looked = c.inside(address), now
	}
	if !from.inside {
		return nil
	}
	return from
}

// dropIdle forgets callers that have nothing under way.
func (c *Callers) dropIdle() {
	for a, from := range c.known {
		if from.passed == 0 && from.connections == 0 {
			delete(c.known, a)
		}
	}
}

// admit says whether a client may ask.
func (c *Callers) admit(a netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.find(a) != nil
}

// due says whether the next question of a client may be answered now, and counts it.
func (c *Callers) due(a netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	from := c.find(a)
	return from == nil || from.questions.Allow()
}

// begin says whether a question may go to other servers; done is called when it is back.
func (c *Callers) begin(a net.Addr) (done func(), ok bool) {
	return c.acquire(a, func(from *caller) *int { return &from.passed }, passedMax)
}

func (c *Callers) acquire(a net.Addr, of func(*caller) *int, most int) (done func(), ok bool) {
	at, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	from := c.find(at.Addr())
	if from == nil || *of(from) >= most {
		return nil, false
	}
	*of(from)++
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		*of(from)--
	}), true
}

// listener closes connections that nobody is to answer.
func (c *Callers) listener(l net.Listener) net.Listener { return listener{l, c} }

type listener struct {
	net.Listener
	callers *Callers
}

func (l listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		done, ok := l.callers.acquire(conn.RemoteAddr(), func(from *caller) *int { return &from.connections }, connectionsMax)
		if ok {
			return &counted{conn, done}, nil
		}
		conn.Close()
	}
}

type counted struct {
	net.Conn
	done func()
}

func (c *counted) Close() error {
	c.done()
	return c.Conn.Close()
}

package passwords

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/ingress/htpasswd"
)

const (
	// A client has guessesMax wrong guesses at once, and then one in each GuessInterval.
	guessesMax    = 10
	GuessInterval = 6 * time.Second
	// restMin limits the guesses of all clients together, where hashes are cheap.
	restMin = 20 * time.Millisecond

	waitTimeMax      = 10 * time.Second
	clientWaitingMax = 256
	waitingMax       = 4096
	// clientsMax is more than can be waiting or short of guesses, so a sweep always makes room.
	clientsMax = 2 * waitingMax
)

// The errors of [Checker.Check].
var (
	ErrWrong   = errors.New("the user or the password is wrong")
	ErrTooMany = errors.New("too many wrong passwords came from this address")
	ErrBusy    = errors.New("too many passwords are waiting to be verified")
)

// Checker verifies the passwords of all routes.
type Checker struct {
	verified cache
	cpu      chan struct{} // full during a hash and the rest after it

	mu      sync.Mutex
	clients map[netip.Prefix]*client
	waiting int
}

// client is an address, or an IPv6 /64.
type client struct {
	waiting int           // guarded by Checker.mu
	turn    chan struct{} // full while one of its requests is checked; guards the fields below
	clearAt time.Time     // when it has all its guesses again
	wrong   guess         // the last wrong one
}

// NewChecker returns a checker that has verified nothing.
func NewChecker() *Checker {
	return &Checker{verified: cache{proofs: map[account]*proof{}}, cpu: make(chan struct{}, 1), clients: map[netip.Prefix]*client{}}
}

// Check returns nil if the password is the user's.
func (c *Checker) Check(ctx context.Context, from netip.Addr, users htpasswd.File, user, password string) error {
	network, _ := from.Prefix(min(from.BitLen(), 64))
	g := guess{account{network, users.Hash(user)}, digestOf(user, password)}
	if c.verified.has(g) {
		return nil
	}
	caller := c.enter(network)
	if caller == nil {
		return ErrBusy
	}
	defer c.leave(caller)
	ctx, cancel := context.WithTimeout(ctx, waitTimeMax)
	defer cancel()
	if !acquire(ctx, caller.turn) {
		return ErrBusy
	}
	defer func() { <-caller.turn }()

	debt := max(time.Until(caller.clearAt), 0)
	switch {
	case c.verified.has(g): // a browser sends many requests at once
		return nil
	case g == caller.wrong: // a script with an old password must not use up its neighbours' guesses
		return ErrWrong
	case debt > (guessesMax-1)*GuessInterval:
		return ErrTooMany
	}
	if !acquire(ctx, c.cpu) {
		return ErrBusy
	}
	begun := time.Now()
	isRight := users.Verify(user, password)
	time.AfterFunc(max(time.Since(begun), restMin), func() { <-c.cpu })
	if !isRight {
		caller.wrong, caller.clearAt = g, time.Now().Add(debt+GuessInterval)
		return ErrWrong
	}
	c.verified.add(g)
	return nil
}

func acquire(ctx context.Context, lock chan<- struct{}) bool {
	select {
	case lock <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// enter counts a waiting request until leave. It returns nil if there are too many.
func (c *Checker) enter(network netip.Prefix) *client {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.clients) >= clientsMax {
		now := time.Now()
		maps.DeleteFunc(c.clients, func(_ netip.Prefix, old *client) bool { return old.waiting == 0 && old.clearAt.Before(now) })
	}
	caller := c.clients[network]
	if caller == nil {
		caller = &client{turn: make(chan struct{}, 1)}
	}
	if c.waiting >= waitingMax || caller.waiting >= clientWaitingMax {
		return nil
	}
	c.clients[network] = caller
	c.waiting++
	caller.waiting++
	return caller
}

func (c *Checker) leave(caller *client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting--
	caller.waiting--
}

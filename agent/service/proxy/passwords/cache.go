package passwords

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/netip"
	"sync"
)

const (
	proofsMax = 16384
	// missesMax is how many wrong passwords end a proof. The cache answers without a rate limit, so
	// somebody who shares a user's address could otherwise guess at full speed.
	missesMax = 1000
)

type digest [sha256.Size]byte

func digestOf(user, password string) digest { return sha256.Sum256([]byte(user + ":" + password)) }

// account is a user at one client. It has the hash from the file, so a new password makes a new account.
type account struct {
	client netip.Prefix
	hash   string
}

type guess struct {
	account
	digest digest
}

// proof is a password that was verified.
type proof struct {
	right, lastMiss digest
	misses          int
}

type cache struct {
	mu     sync.Mutex
	proofs map[account]*proof
}

func (c *cache) has(g guess) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.proofs[g.account]
	switch {
	case p == nil, p.lastMiss == g.digest:
		return false
	case subtle.ConstantTimeCompare(p.right[:], g.digest[:]) == 1:
		return true
	}
	p.lastMiss = g.digest
	p.misses++
	if p.misses >= missesMax {
		delete(c.proofs, g.account)
	}
	return false
}

// add drops a random proof if the cache is full.
func (c *cache) add(g guess) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for other := range c.proofs {
		if len(c.proofs) < proofsMax {
			break
		}
		delete(c.proofs, other)
	}
	c.proofs[g.account] = &proof{right: g.digest}
}

package passwords

import (
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/ingress/htpasswd"
)

const home, elsewhere = "192.0.2.1", "198.51.100.1"

// site has one user, whose password is "right".
type site struct {
	*testing.T
	checker *Checker
	users   htpasswd.File
}

func withSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, checker: NewChecker()}
		s.setUser("ann", "right")
		test(s)
	})
}

func (s *site) setUser(user, password string) {
	sum := sha1.Sum([]byte(password))
	s.users, _ = htpasswd.Parse([]byte(user + ":{SHA}" + base64.StdEncoding.EncodeToString(sum[:])))
}

func (s *site) try(from, password string) error {
	return s.checker.Check(s.Context(), netip.MustParseAddr(from), s.users, "ann", password)
}

func (s *site) want(from, password string, want error) {
	s.Helper()
	if got := s.try(from, password); got != want {
		s.Errorf("%s from %s: got %v, want %v", password, from, got, want)
	}
}

// together makes n calls at once, and counts their results.
func together(n int, call func(i int) error) map[error]int {
	results, counts := make(chan error), map[error]int{}
	for i := range n {
		go func() { results <- call(i) }()
	}
	for range n {
		counts[<-results]++
	}
	return counts
}

func network(i int) string { return fmt.Sprintf("2001:db8:%x::1", i) }

func TestGuessesOfOneNetworkAreLimited(t *testing.T) {
	withSite(t, func(s *site) {
		got := together(100, func(i int) error { return s.try(fmt.Sprint("2001:db8::", i), fmt.Sprint(i)) })
		if got[ErrWrong] != guessesMax || got[ErrTooMany] != 100-guessesMax {
			s.Errorf("got %v", got)
		}
		s.want(home, "right", nil)
		s.want("2001:db8::1", "right", ErrTooMany) // the cache tells a stranger nothing
		time.Sleep(GuessInterval)
		s.want("2001:db8::1", "right", nil)
		s.want("2001:db8::1", "one", ErrWrong)
		s.want("2001:db8::1", "two", ErrTooMany) // a success gives no guesses back
	})
}

func TestNeighbourOfAUserHasFewGuessesAtTheCache(t *testing.T) {
	withSite(t, func(s *site) {
		for i := range missesMax {
			s.want(home, "right", nil)
			s.try(home, fmt.Sprint(i))
		}
		s.want(home, "right", ErrTooMany)
	})
}

func TestOldPasswordInAScriptLocksNobodyOut(t *testing.T) {
	withSite(t, func(s *site) {
		for range 2 {
			for range 2 * missesMax {
				s.want(home, "old", ErrWrong)
			}
			s.want(home, "right", nil)
		}
	})
}

func TestBrowserCostsOneHash(t *testing.T) {
	withSite(t, func(s *site) {
		begun := time.Now()
		got := together(250, func(int) error { return s.try(home, "right") })
		if got[nil] != 250 || time.Since(begun) >= restMin {
			s.Errorf("got %v after %v", got, time.Since(begun))
		}
	})
}

func TestChangeOfTheFileCountsAtOnce(t *testing.T) {
	withSite(t, func(s *site) {
		s.want(home, "right", nil)
		s.want(home, "new", ErrWrong)
		s.setUser("ann", "new")
		s.want(home, "new", nil)
		s.want(home, "right", ErrWrong)
		s.setUser("bob", "new")
		s.want(home, "new", ErrWrong)
	})
}

func TestFloodFromManyNetworksSparesVerifiedUsers(t *testing.T) {
	withSite(t, func(s *site) {
		s.want(home, "right", nil)
		var flood sync.WaitGroup
		var got map[error]int
		begun := time.Now()
		flood.Go(func() { got = together(waitingMax+100, func(i int) error { return s.try(network(i), "guess") }) })
		synctest.Wait()
		s.want(home, "right", nil)
		s.want(elsewhere, "right", ErrBusy)
		if time.Since(begun) > 0 {
			s.Error("a request has waited behind a full queue")
		}
		flood.Wait()
		if got[ErrWrong] > int(waitTimeMax/restMin) || time.Since(begun) > waitTimeMax {
			s.Errorf("got %v after %v", got, time.Since(begun))
		}
		s.want(elsewhere, "right", nil)
	})
}

func TestMemoryIsBounded(t *testing.T) {
	withSite(t, func(s *site) {
		for i := range proofsMax + 100 {
			s.want(network(i), "right", nil)
		}
		if c := s.checker; len(c.clients) > clientsMax || len(c.verified.proofs) > proofsMax {
			s.Errorf("%d clients and %d proofs are kept", len(c.clients), len(c.verified.proofs))
		}
	})
}

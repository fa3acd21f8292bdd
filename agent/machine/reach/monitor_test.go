package reach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/reach"
)

// scripted is a subject whose rounds are words: ok, untried, error, or the kind of a fault. The last repeats.
type scripted struct {
	mu            sync.Mutex
	rounds        []string
	shape         string
	tries         int
	published     string
	changed, hint func()
}

func (s *scripted) locked(do func()) { s.mu.Lock(); defer s.mu.Unlock(); do() }

func (s *scripted) Watch(_ context.Context, changed, hint func()) {
	s.locked(func() { s.changed, s.hint = changed, hint })
}

func (s *scripted) Shape() (shape string) { s.locked(func() { shape = s.shape }); return shape }

func (s *scripted) Try(context.Context, int) (r reach.Report, err error) {
	s.locked(func() {
		switch word := s.rounds[min(s.tries, len(s.rounds)-1)]; word {
		case "ok":
		case "untried":
			r.Untried = []string{word}
		case "error":
			err = errors.New(word)
		default:
			r.Faults = []api.PathFault{{Kind: word}}
		}
		s.tries++
	})
	return r, err
}

func monitored(t *testing.T, rounds string) *scripted {
	s := &scripted{rounds: strings.Fields(rounds)}
	publish := func(faults []api.PathFault) { s.locked(func() { s.published += fmt.Sprint(len(faults)) }) }
	go NewMonitor(s, nil, publish, slog.New(slog.DiscardHandler)).Run(t.Context())
	return s
}

// after runs do once the bubble's clock has advanced.
func (s *scripted) after(d time.Duration, do func()) { <-time.After(d); s.locked(do) }

func TestWhatIsPublished(t *testing.T) {
	for _, row := range []struct{ name, rounds, counts string }{
		{"all is well", "ok", ""},
		{"one loss is no fault", "names ok", ""},
		{"nor are two different ones", "names ingress ok", ""},
		{"a fault that only the second round finds is tried again", "names ingress", "1"},
		{"a dead peer raises no alarm", "untried", ""},
		{"a lasting fault is written once", "names", "1"},
		{"a fix outside of the machine is noticed", "names names names ok", "10"},
		{"one failed measurement ends no fault", "names names error names untried names", "1"},
		{"a fault that can't be measured any more ends", "names names untried", "10"},
		{"a failed measurement is repeated", "error untried names", "1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := monitored(t, row.rounds)
			s.after(time.Hour, func() {
				if s.published != row.counts {
					t.Errorf("%s: the numbers of faults were %q, want %q", row.name, s.published, row.counts)
				}
			})
		})
	}
}

func TestWhenItMeasures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := monitored(t, "ok")
		expect := func(after string, within time.Duration, want int) {
			s.after(within, func() {
				if s.tries != want {
					t.Errorf("after %s: %d measurements, want %d", after, s.tries, want)
				}
				s.tries = 0
			})
		}
		expect("the start", 10*time.Second, 1)
		expect("a day at rest", 24*time.Hour, 0)
		for range 100 {
			s.after(time.Second, s.hint)
		}
		expect("starts of containers", time.Minute, 0)
		for range 100 {
			s.after(10*time.Millisecond, s.changed)
		}
		expect("a reload", 20*time.Second, 1)
		s.hint()
		s.after(2*settle, func() { s.shape = "listens" })
		expect("a service that listens late", 20*time.Second, 1)
		for range 78 {
			s.after(time.Second, s.changed)
		}
		expect("changes without a pause", 0, 10)
	})
}

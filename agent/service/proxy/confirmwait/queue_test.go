package confirmwait

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// meanWait has clients write one request after the other, against a primary whose rounds take a fixed time.
func meanWait(t *testing.T, clients int, round, between time.Duration) time.Duration {
	const requests = 50
	w := &world{set: NewSet(func(context.Context, ingress.Dataset, confirm.Call) (confirm.Result, error) {
		<-time.After(round)
		return confirm.Replicated, nil
	})}
	w.update(1, ingress.Route{Confirm: true}, []string{"db@m1/1"})
	var all sync.WaitGroup
	waits := make([]time.Duration, clients)
	for client := range clients {
		all.Go(func() {
			ticket := w.set.Open()
			defer ticket.Close()
			for range requests {
				err := ticket.Note("s.test")
				<-time.After(between + time.Duration(client)*time.Microsecond)
				began := time.Now()
				if err != nil || ticket.Wait(t.Context(), confirm.WaitMax) != nil {
					t.Error("not confirmed")
				}
				waits[client] += time.Since(began)
			}
		})
	}
	all.Wait()
	<-time.After(time.Minute) // the queue ends
	var sum time.Duration
	for _, wait := range waits {
		sum += wait
	}
	return sum / time.Duration(clients*requests)
}

func TestBusyClientsShareOneRound(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name                    string
		clients                 int
		round, between, waitMax time.Duration
	}{
		{"one client waits for its round alone", 1, 40 * ms, 5 * ms, 40 * ms},
		{"a few wait for no others", 4, 40 * ms, 5 * ms, 75 * ms},
		{"many don't split into two groups that take turns", 32, 40 * ms, 5 * ms, 42 * ms},
		{"those that don't come back cost at most half a round", 32, 40 * ms, time.Second, 100 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := meanWait(t, tt.clients, tt.round, tt.between); got > tt.waitMax {
				t.Errorf("%s: the mean wait is %v, want at most %v", tt.name, got, tt.waitMax)
			}
		})
	}
}

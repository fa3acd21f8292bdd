package confirmwait

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/ingress/duplex"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// countedPipe is a program that knows how many of its bytes were read.
type countedPipe struct {
	*io.PipeReader
	read atomic.Int64
}

func (c *countedPipe) Read(p []byte) (int, error) {
	n, err := c.PipeReader.Read(p)
	c.read.Add(int64(n))
	return n, err
}

// The caller must never have a byte that was read after the beginning of the last successful round.
func TestAStreamPassesOnlyWhatARoundHasCovered(t *testing.T) {
	errRound := errors.New("the round has failed")
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			writes := rand.New(rand.NewPCG(seed, 1))
			rounds := rand.New(rand.NewPCG(seed, 2))
			reader, writer := io.Pipe()
			program := &countedPipe{PipeReader: reader}
			sent := make([]byte, writes.IntN(300_000))
			rand.NewChaCha8([32]byte{byte(seed)}).Read(sent)
			go func() {
				for left := sent; len(left) > 0; {
					n, err := writer.Write(left[:min(len(left), 1<<writes.IntN(18))])
					if err != nil {
						return
					}
					left = left[n:]
					time.Sleep(time.Duration(writes.IntN(20)) * time.Millisecond)
				}
				writer.Close()
			}()
			var covered int64
			var hasFailed bool
			budget := Budget{new(atomic.Int64), new(atomic.Int64)}
			s := NewStream(sourceOf(program), func() error {
				before := program.read.Load()
				time.Sleep(time.Duration(rounds.IntN(50)) * time.Millisecond)
				if hasFailed = rounds.IntN(20) == 0; hasFailed {
					return errRound
				}
				covered = before
				return nil
			}, budget)
			var got []byte
			var err error
			for err == nil {
				var piece []byte
				piece, err = s.Next()
				got = append(got, piece...)
				if int64(len(got)) > covered {
					t.Fatalf("seed %d: the caller has %d bytes, and rounds have covered %d", seed, len(got), covered)
				}
			}
			isComplete := err == io.EOF && bytes.Equal(got, sent)
			isCutOff := err == errRound && bytes.HasPrefix(sent, got)
			if hasFailed != isCutOff || hasFailed == isComplete {
				t.Errorf("seed %d: %d of %d bytes, and then %v", seed, len(got), len(sent), err)
			}
			s.Close()
			time.Sleep(time.Second)
			if held := budget.OfAll.Load(); held != 0 {
				t.Errorf("seed %d: the budget still has %d bytes", seed, held)
			}
		})
	}
}

func sourceOf(program io.ReadCloser) Source { return bodySource{duplex.NewReader(program), program} }

func TestHeldBytesAreBoundedAndEachRouteHasAShare(t *testing.T) {
	const piece = 16 << 10
	synctest.Test(t, func(t *testing.T) {
		stall := func(b Budget) {
			endless := io.NopCloser(rand.NewChaCha8([32]byte{}))
			s := NewStream(sourceOf(endless), func() error { return nil }, b)
			t.Cleanup(func() { s.Close() })
			synctest.Wait()
		}
		flooded := Budget{new(atomic.Int64), new(atomic.Int64)}
		for n := range int64(2 * allAheadMax / StreamAheadMax) {
			stall(flooded)
			want := min((n+1)*StreamAheadMax, allAheadMax)
			if held := flooded.OfAll.Load(); held < want || held > want+(n+1)*piece {
				t.Fatalf("%d streams hold %d bytes, want about %d", n+1, held, want)
			}
		}
		other := Budget{OfRoute: new(atomic.Int64), OfAll: flooded.OfAll}
		if stall(other); other.OfRoute.Load() != StreamAheadMax {
			t.Errorf("a stream of another route reads only %d bytes ahead", other.OfRoute.Load())
		}
	})
}

func TestAStreamForgetsAVolumeThatHasLeftItsRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cacheIsGone atomic.Bool
		set := NewSet(func(_ context.Context, d ingress.Dataset, _ confirm.Call) (confirm.Result, error) {
			if d.Name == "cache" && cacheIsGone.Load() {
				return "", errors.New("no such dataset")
			}
			return confirm.Replicated, nil
		})
		routeTo := func(names ...string) {
			r := ingress.Route{Path: "/", Confirm: true}
			for _, name := range names {
				r.Datasets = append(r.Datasets, ingress.Dataset{Name: name, Address: "192.0.2.1", Stretch: 1})
			}
			set.Update(&ingress.Table{TCP: []ingress.Host{{Name: "tcp://:22", Routes: []ingress.Route{r}}}})
		}
		routeTo("cache", "orders")
		ticket := set.Open()
		defer ticket.Close()
		if err := ticket.Note("tcp://:22"); err != nil {
			t.Fatal(err)
		}
		routeTo("orders")
		cacheIsGone.Store(true)
		if err := ticket.Wait(t.Context(), time.Second); !errors.Is(err, ErrTimeout) {
			t.Errorf("an answer that may tell of the volume does not wait for it: %v", err)
		}
		time.Sleep(confirm.WaitMax)
		if err := ticket.Wait(t.Context(), time.Second); err != nil {
			t.Errorf("long after the change: %v", err)
		}
	})
}

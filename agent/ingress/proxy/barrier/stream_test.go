package barrier

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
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
			var budget Budget
			s := NewStream(program, func() error {
				before := program.read.Load()
				time.Sleep(time.Duration(rounds.IntN(50)) * time.Millisecond)
				if hasFailed = rounds.IntN(20) == 0; hasFailed {
					return errRound
				}
				covered = before
				return nil
			}, &budget)
			var got []byte
			var err error
			for err == nil {
				buffer := make([]byte, 1<<rounds.IntN(17))
				var n int
				n, err = s.Read(buffer)
				got = append(got, buffer[:n]...)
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
			if held := budget.held.Load(); held != 0 {
				t.Errorf("seed %d: the budget still has %d bytes", seed, held)
			}
		})
	}
}

func TestHeldBytesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget Budget
		const streams = 2 * allAheadMax / StreamAheadMax
		for n := range streams {
			endless := io.NopCloser(rand.NewChaCha8([32]byte{}))
			defer NewStream(endless, func() error { return nil }, &budget).Close()
			synctest.Wait()
			want := min(int64(n+1)*StreamAheadMax, allAheadMax)
			if held := budget.held.Load(); held < want || held > want+int64(n+1)*largePiece {
				t.Fatalf("%d streams hold %d bytes, want about %d", n+1, held, want)
			}
		}
	})
}

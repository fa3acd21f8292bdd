package duplex

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a side whose peer the test plays.
type pipes struct {
	in  *io.PipeReader
	out *io.PipeWriter
}

func (p pipes) Read(b []byte) (int, error)  { return p.in.Read(b) }
func (p pipes) Write(b []byte) (int, error) { return p.out.Write(b) }
func (p pipes) CloseWrite() error           { return p.out.Close() }

func (p pipes) Close() error {
	p.in.Close()
	return p.out.CloseWithError(io.ErrUnexpectedEOF)
}

// newSide returns a side, and what its peer sends with. The peer discards what it gets.
func newSide() (Side, *io.PipeWriter) {
	in, send := io.Pipe()
	gets, out := io.Pipe()
	go io.Copy(io.Discard, gets)
	return Wrap(pipes{in, out}), send
}

func TestOnlyAHalfClosedConnectionEndsBySilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, callerSends := newSide()
		program, programSends := newSide()
		ended := make(chan error, 1)
		go func() { ended <- Join(t.Context(), caller, program, new(Traffic)) }()
		lastsFor := func(d time.Duration) {
			t.Helper()
			select {
			case err := <-ended:
				t.Fatalf("it has ended early: %v", err)
			case <-time.After(d):
			}
		}
		lastsFor(100 * HalfClosedMax)
		callerSends.Close()
		for range 3 {
			lastsFor(HalfClosedMax - time.Second)
			io.WriteString(programSends, "a slow answer")
		}
		silentSince := time.Now()
		if err := <-ended; err != errSilent || time.Since(silentSince) != HalfClosedMax {
			t.Errorf("it has ended after %v of silence: %v", time.Since(silentSince), err)
		}
	})
}

package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// interruptGrace is how long an interrupted command has to end by itself, and to say how far
// it got.
const interruptGrace = 500 * time.Millisecond

type cleanupKey struct{}

// Interruptible returns a context that Ctrl-C and SIGTERM cancel. A command that doesn't notice,
// because it computes or waits for input, is ended after interruptGrace. stop restores the
// default handling.
func Interruptible(stderr io.Writer) (ctx context.Context, stop func()) {
	var patient atomic.Bool
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), cleanupKey{}, &patient))
	signals, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		var signalled time.Time
		var late <-chan time.Time
		for end := false; !end; {
			select {
			case <-done:
				return
			case <-late:
				end = !patient.Load()
			case <-signals:
				if late == nil {
					cancel()
					signalled, late = time.Now(), time.After(interruptGrace)
				}
				end = time.Since(signalled) > interruptGrace // timeout(1) sends each signal twice
			}
		}
		time.AfterFunc(interruptGrace, func() { os.Exit(api.ExitCanceled) }) // in case nobody reads standard error
		fmt.Fprintln(stderr, "clusterctl: interrupted")
		os.Exit(api.ExitCanceled)
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		cancel()
	}
}

// AllowCleanup lets an interrupted command take as long as it needs, until a second signal.
func AllowCleanup(ctx context.Context) {
	if patient, ok := ctx.Value(cleanupKey{}).(*atomic.Bool); ok {
		patient.Store(true)
	}
}

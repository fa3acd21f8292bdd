//go:build (amd64 || arm64) && !purego

package rawcall

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Written in assembly: a handler that writes the signal's number, one byte, to
// signalPipe, and what ends a handler. Package os/signal would need two more
// threads and twenty switches between them for this, at every start.
var signalCode [2]uintptr // addresses of the handler and of what ends it

//lint:ignore U1000 the handler reads it
var signalPipe int32 = -1 // set once; until then, what the handler writes goes nowhere

// SignalPipe makes the number of each signal that [Catch] catches go to a pipe from
// now on, one byte each, and returns its reading end, which never blocks. Until then, a
// caught signal has no effect.
func SignalPipe() (fd int, err error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return -1, fmt.Errorf("catch signals: %w", err)
	}
	signalPipe = int32(pipe[1])
	return pipe[0], nil
}

// Catch catches signals. One that is ignored already stays so.
func Catch(signals ...unix.Signal) error {
	for _, sig := range signals {
		old, err := disposition(sig)
		if err == nil && old != ignored {
			const onStack, restart = 0x08000000, 0x10000000 // SA_
			action := newAction(signalCode[0], onStack|restart)
			err = setAction(sig, unsafe.Pointer(&action))
		}
		if err != nil {
			return fmt.Errorf("catch signal %d: %w", sig, err)
		}
	}
	return nil
}

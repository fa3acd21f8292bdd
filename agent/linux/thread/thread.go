// Package thread runs code that changes the state of its operating system thread.
package thread

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Run runs f on a thread that ends with it, so that the namespaces and
// cgroups f enters are nobody else's. It is never the process's first thread:
// that one can't end, and would stay in them forever.
func Run(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			// While we hold the first thread, the next goroutine gets another.
			done <- Run(f)
			runtime.UnlockOSThread()
			return
		}
		done <- f() // never unlocked, the thread ends with the goroutine
	}()
	return <-done
}

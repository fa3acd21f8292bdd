package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay/drain"
	"github.com/clusterd/clusterd/agent/runtime"
)

// flushDefault bounds a whole stop for which no timeout was given.
const flushDefault = 30 * time.Second

// stopAndFlush stops a container, and waits until what it has written to its connections has
// arrived. Its ports, its address and its networks all end with the stop. A negative limit means
// the container's own.
func (a *app) stopAndFlush(name, signal string, limit time.Duration) error {
	c, err := a.dir.Get(name)
	if err != nil {
		return err
	}
	if c.Network != runtime.NetworkBridge || !c.Running() {
		return a.dir.Stop(name, signal, limit)
	}
	deadline := time.Now().Add(limit)
	if limit < 0 {
		deadline = time.Now().Add(cmp.Or(c.StopTimeout, flushDefault))
	}
	sockets, err := drain.Open(c.Live.PID)
	if err == nil { // the error must not prevent the stop, and is reported below
		defer sockets.Close()
	}
	if err := a.dir.Stop(name, signal, limit); err != nil {
		return err
	}
	if err == nil {
		err = sockets.Flush(deadline, func(left uint64) {
			fmt.Fprintf(a.stderr, "%s: stop %s: note: it has ended, and %d bytes are still being sent\n", a.name, c.Name, left)
		})
	}
	if err != nil {
		fmt.Fprintf(a.stderr, "%s: stop %s: warning: what it has written may not arrive: %v\n", a.name, c.Name, err)
	}
	return nil
}

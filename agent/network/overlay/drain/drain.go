package drain

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

const (
	// grace is how long open connections may take to close.
	grace     = 250 * time.Millisecond
	pollEvery = 20 * time.Millisecond
)

// States of sockets, as /proc/net/tcp writes them.
const established, synReceived, listening = "01", "03", "0A"

// Await returns when the network namespace of a process has no TCP call that waits for its
// program, or when ctx ends. A process that has ended has none.
func Await(ctx context.Context, pid int) {
	for begun := time.Now(); ; {
		ipv4, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", pid))  // it fails once the process has ended
		ipv6, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp6", pid)) // a socket for both families is here
		if open, unread := calls(string(ipv4) + string(ipv6)); !unread && (!open || time.Since(begun) >= grace) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pollEvery):
		}
	}
}

// calls reads a table of sockets, and says whether a connection to a listening port is open, and
// whether one is not accepted yet or has data that the program has not read.
func calls(table string) (open, unread bool) {
	type socket struct {
		port, state string
		queued      bool
	}
	var sockets []socket
	served := map[string]bool{}
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) < 5 {
			continue
		}
		_, port, _ := strings.Cut(f[1], ":")
		_, received, _ := strings.Cut(f[4], ":") // of a listening socket: the connections to accept
		sockets = append(sockets, socket{port, f[3], strings.Trim(received, "0") != ""})
		served[port] = served[port] || f[3] == listening
	}
	for _, s := range sockets {
		if served[s.port] {
			open = open || s.state == established
			unread = unread || s.state == synReceived || s.queued && (s.state == listening || s.state == established)
		}
	}
	return open, unread
}

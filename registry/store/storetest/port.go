package storetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// FreePort returns a port of 127.0.0.1 for a store's server that is started later. It
// is below those that Linux gives to connections, so that none takes it in between.
// No other call returns the same port, in any process, until this process ends.
func FreePort() int {
	for {
		port := 10000 + rand.IntN(32768-10000)
		if !errors.Is(reserve(port), syscall.EADDRINUSE) { // the server says what else is wrong
			return port
		}
	}
}

// reservations keeps the garbage collector from closing the sockets.
var reservations sync.Map

// reserve binds an abstract socket that is named after the port, and checks that the port is free.
func reserve(port int) error {
	reservation, err := net.Listen("unix", fmt.Sprint("@clusterd-test-port-", port))
	if err != nil {
		return err
	}
	reservations.Store(port, reservation)
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return err
	}
	return l.Close()
}

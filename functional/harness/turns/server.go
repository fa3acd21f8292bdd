package turns

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// programTimeout is how long a queue waits for the next of its programs. One that does not compile,
// or that refuses a flag, never asks for a turn.
const programTimeout = 2 * time.Minute

// Server offers a queue to the programs of this host.
type Server struct {
	queue    *queue
	listener net.Listener
	timeout  *time.Timer // runs from the time at which the last program arrived
	handlers sync.WaitGroup
}

// Serve starts a queue on a new socket.
func Serve(c Config) (*Server, error) {
	listener, err := net.Listen("unix", "@clusterd-turns-"+rand.Text()) // a name alone, no file
	if err != nil {
		return nil, fmt.Errorf("serve the queue of lab tests: %w", err)
	}
	s := &Server{queue: newQueue(c), listener: listener}
	s.timeout = time.AfterFunc(programTimeout, s.queue.stopExpecting)
	s.timeout.Stop() // until the first program has arrived, however long the compiler takes
	s.handlers.Go(s.accept)
	return s, nil
}

// Address is what [Join] takes.
func (s *Server) Address() string { return s.listener.Addr().String() }

// Close stops the server, and waits until all turns have ended.
func (s *Server) Close() {
	s.listener.Close()
	s.handlers.Wait()
	s.timeout.Stop()
}

func (s *Server) accept() {
	defer s.listener.Close() // after any failure, clients get an error instead of waiting
	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return
		}
		s.handlers.Go(func() { s.handle(conn) })
	}
}

// handle serves one turn. It ignores failed writes, because the read sees the same end of the connection.
func (s *Server) handle(conn net.Conn) {
	defer conn.Close()
	request := make([]byte, 1)
	if _, err := conn.Read(request); err != nil || Kind(request[0]) >= kinds {
		return
	}
	t := s.queue.join(Kind(request[0]))
	defer s.queue.leave(t)
	if t.kind == Serial {
		s.timeout.Reset(programTimeout)
	}
	conn.Write(request)

	ended := make(chan struct{})
	s.handlers.Go(func() {
		io.Copy(io.Discard, conn)
		close(ended)
	})
	select {
	case <-t.admitted:
		conn.Write(request)
		<-ended
	case <-ended:
	}
}

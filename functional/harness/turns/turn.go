package turns

import (
	"fmt"
	"net"
)

// Turn is a place in line, and then the right to run.
type Turn struct{ conn net.Conn }

// Join returns once the caller stands in line in the queue at address.
func Join(address string, kind Kind) (*Turn, error) {
	conn, err := net.Dial("unix", address)
	if err != nil {
		return nil, fmt.Errorf("join the queue of lab tests: %w", err)
	}
	message := []byte{byte(kind)}
	_, err = conn.Write(message)
	if err == nil {
		_, err = conn.Read(message)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("join the queue of lab tests: %w", err)
	}
	return &Turn{conn}, nil
}

// Wait returns when the turn has come. Call it once.
func (t *Turn) Wait() error {
	if _, err := t.conn.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("wait in the queue of lab tests: %w", err)
	}
	return nil
}

// End gives the places back, or leaves the line. Further calls do nothing.
func (t *Turn) End() { t.conn.Close() }

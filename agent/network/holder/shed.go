package holder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// ShedMax bounds the wait for a proxy that hangs. One that works answers sooner.
const ShedMax = 2500 * time.Millisecond

// Shed asks the ingress's proxy to end the connections to an address. The holder does that, and not
// clusterd, so that hardly a new connection begins between the answer and the address's removal.
type Shed struct {
	Socket string // the proxy's control socket; a machine without the ingress has none
	Path   string // of the call, without the address
	Fenced string // a file that exists once fenced units must end: then nothing waits
}

var errFenced = errors.New("fenced units must end at once")

// Await returns when the proxy has ended the connections, or there is no proxy. Its error says why
// some may be left.
func (s Shed) Await(ip netip.Addr) error {
	ctx, cancel := context.WithTimeout(context.Background(), ShedMax)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", s.Socket)
	if s.Socket == "" || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	} else if err != nil {
		return err
	}
	defer conn.Close()
	// net/http would double the size of the program.
	if _, err = fmt.Fprintf(conn, "POST %s%s HTTP/1.1\r\nHost: proxy\r\nContent-Length: 0\r\n\r\n", s.Path, ip); err != nil {
		return err
	}
	status := make([]byte, len("HTTP/1.1 200"))
	for ctx.Err() == nil {
		if _, err := os.Stat(s.Fenced); err == nil {
			return errFenced
		}
		_ = conn.SetReadDeadline(time.Now().Add(10 * time.Millisecond)) // the read reports a closed connection
		switch _, err := conn.Read(status); {
		case os.IsTimeout(err):
		case err == nil && !bytes.HasPrefix(status, []byte("HTTP/1.1 2")):
			return fmt.Errorf("the proxy answered %s", status)
		default:
			return err
		}
	}
	return fmt.Errorf("the proxy did not answer in %v", ShedMax)
}

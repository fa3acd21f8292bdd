package prober

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/container/health"
)

const (
	// responseMax is how much of a response is read, so that programs don't log a broken connection.
	responseMax = 256 << 10
	// bodyWait is how long the rest of a response may take once its status has passed the check.
	bodyWait = 100 * time.Millisecond
)

var readers = sync.Pool{New: func() any { return bufio.NewReader(nil) }}

// call connects to a port of the process, and requests the probe's path if it has one.
func (p *process) call(probe health.Probe, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	conn, err := p.connect(cmp.Or(probe.Address, netip.AddrFrom4([4]byte{127, 0, 0, 1})), probe.Port, deadline)
	if errors.Is(err, unix.ECONNREFUSED) && !probe.Address.IsValid() { // for some programs, localhost is only ::1
		if other, otherErr := p.connect(netip.IPv6Loopback(), probe.Port, deadline); otherErr == nil {
			conn = other
			err = nil
		}
	}
	if err == nil {
		defer conn.Close()
	}
	if err == nil && probe.Path != "" {
		err = request(conn, probe)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("no response within %v", timeout)
	}
	if probe.Path == "" {
		return fmt.Errorf("connect to port %d: %w", probe.Port, err)
	}
	path, _, _ := strings.Cut(probe.Path, "?") // viewers read the reason, and a query may have a token
	return fmt.Errorf("GET %s at port %d: %w", path, probe.Port, err)
}

func (p *process) connect(address netip.Addr, port uint16, deadline time.Time) (*os.File, error) {
	family := unix.AF_INET6
	var to unix.Sockaddr = &unix.SockaddrInet6{Addr: address.As16(), Port: int(port)}
	if address.Is4() {
		family = unix.AF_INET
		to = &unix.SockaddrInet4{Addr: address.As4(), Port: int(port)}
	}
	fd, err := p.socket(family)
	if err != nil {
		return nil, err
	}
	conn := os.NewFile(uintptr(fd), "socket")
	raw, err := conn.SyscallConn()
	if err == nil {
		err = conn.SetDeadline(deadline)
	}
	var connectErr error
	if err == nil {
		err = raw.Write(func(fd uintptr) bool { // a further call reports the result of the first
			connectErr = unix.Connect(int(fd), to)
			if errors.Is(connectErr, unix.EINPROGRESS) {
				connectErr = unix.Connect(int(fd), to)
			}
			return !errors.Is(connectErr, unix.EALREADY)
		})
	}
	if err = cmp.Or(err, connectErr); err != nil && !errors.Is(err, unix.EISCONN) {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// request passes if the status is 2xx or 3xx. Only the status line is parsed.
func request(conn *os.File, probe health.Probe) error {
	const format = "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: clusterd/check\r\nAccept: */*\r\nConnection: close\r\n\r\n"
	if _, err := fmt.Fprintf(conn, format, probe.Path, cmp.Or(probe.Host, "localhost")); err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	response := readers.Get().(*bufio.Reader)
	defer readers.Put(response)
	response.Reset(io.LimitReader(conn, responseMax))
	status, err := readStatus(response)
	if err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(bodyWait))
	if _, err := response.Discard(responseMax); errors.Is(err, io.EOF) { // only the status counts
		skipGoodbye(conn)
	}
	if status >= 400 {
		return fmt.Errorf("status %d", status)
	}
	return nil
}

// skipGoodbye makes Close reset a connection that the program has closed already, which takes the kernel less work.
func skipGoodbye(conn *os.File) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		})
	}
}

var errNoHTTP = errors.New("the response is no HTTP/1; check such a port with tcp://")

// readStatus skips interim responses, such as 103 Early Hints.
func readStatus(response *bufio.Reader) (int, error) {
	for isInterim := false; ; {
		line, err := response.ReadSlice('\n')
		switch {
		case errors.Is(err, io.EOF) && len(line) == 0:
			return 0, errors.New("the connection was closed without a response")
		case errors.Is(err, io.EOF), errors.Is(err, bufio.ErrBufferFull):
			return 0, errNoHTTP
		case err != nil:
			return 0, cmp.Or(errors.Unwrap(err), err)
		}
		words := strings.Fields(string(line))
		if isInterim {
			isInterim = len(words) > 0
			continue
		}
		if len(words) < 2 || !strings.HasPrefix(words[0], "HTTP/1.") {
			return 0, errNoHTTP
		}
		status, err := strconv.Atoi(words[1])
		if err != nil || status < 100 {
			return 0, errNoHTTP
		}
		if status >= 200 {
			return status, nil
		}
		isInterim = true
	}
}

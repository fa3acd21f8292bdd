package backends

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// A process gets its socket from systemd or from its predecessor. The predecessor also passes a
	// pipe, on which it waits for one byte.
	socketFD          = 3
	readyFD           = 4
	successorVariable = "CLUSTERD_SUCCESSOR"
	successorStartMax = 30 * time.Second
	// retireMax is how long the connections of a predecessor may go on. The proxy's get as long.
	retireMax = 10 * time.Minute
)

// carrier serves one connection.
type carrier interface{ Carry(net.Conn) }

// counter counts the connections that a carrier is serving.
type counter struct {
	carrier
	open atomic.Int64
}

func (c *counter) Carry(conn net.Conn) {
	c.open.Add(1)
	defer c.open.Add(-1)
	c.carrier.Carry(conn)
}

// idleCheck is how often a receiver looks whether it has a port. A measurement starts it without one.
const idleCheck = 10 * time.Second

// serve is the process of a service. At SIGHUP it starts the installed program in its place, and
// ends with its last connection.
func serve(ctx context.Context, name string, c carrier, log io.Writer) error {
	reloads := make(chan os.Signal, 1)
	signal.Notify(reloads, syscall.SIGHUP)
	program, err := os.Executable() // before an upgrade replaces it
	if err != nil {
		return fmt.Errorf("run %s: %w", name, err)
	}
	isSuccessor := os.Getenv(successorVariable) != ""
	if !isSuccessor && os.Getenv("LISTEN_FDS") != "1" {
		return fmt.Errorf("run %s: systemd passed no socket; start %[1]s.socket instead", name)
	}
	socket := os.NewFile(socketFD, "socket")
	listener, err := net.FileListener(socket)
	if err != nil {
		return fmt.Errorf("run %s: %w", name, err)
	}
	defer listener.Close()
	drained := make(chan struct{})
	counted := &counter{carrier: c}
	go func() {
		defer close(drained)
		acceptAll(ctx, listener, counted)
	}()
	if isSuccessor {
		ready := os.NewFile(readyFD, "ready")
		_, _ = ready.WriteString("\n") // a predecessor that is gone needs no answer
		ready.Close()
	}
	var successorEnded <-chan struct{}
	var idleChecks <-chan time.Time
	receiver, isReceiver := c.(Receiver)
	if isReceiver {
		idleChecks = time.Tick(idleCheck)
	}
	for isIdle := false; successorEnded == nil && !isIdle; {
		select {
		case <-ctx.Done():
			return nil
		case <-idleChecks:
			// New calls would wait in the socket until the last connection has ended.
			isIdle = counted.open.Load() == 0 && receiver.Directory.isEmpty()
			continue
		case <-reloads:
		}
		if successorEnded, err = handOver(exec.Command(program, "service", "run", name), socket); err != nil {
			fmt.Fprintf(log, "reload %s: %v; the old program goes on\n", name, err)
		}
	}
	listener.Close()
	select {
	case <-ctx.Done():
	case <-drained:
	case <-successorEnded: // systemd notices that only when this process, its parent, is gone
	case <-time.After(retireMax):
	}
	return nil
}

// acceptAll returns when the listener is closed and all connections have ended.
func acceptAll(ctx context.Context, listener net.Listener, c carrier) {
	var carrying sync.WaitGroup
	defer carrying.Wait()
	for {
		conn, err := listener.Accept()
		if err == nil {
			carrying.Go(func() { c.Carry(conn) })
		} else if errors.Is(err, net.ErrClosed) || !backoff.Sleep(ctx, 10*time.Millisecond) { // descriptors may be short
			return
		}
	}
}

// handOver makes a successor the service's main process, once it accepts connections.
func handOver(successor *exec.Cmd, socket *os.File) (ended <-chan struct{}, err error) {
	ready, report, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer ready.Close()
	successor.Env = append(os.Environ(), successorVariable+"=1")
	successor.Stderr = os.Stderr
	successor.ExtraFiles = []*os.File{socket, report}
	err = successor.Start()
	report.Close()
	if err != nil {
		return nil, err
	}
	if err = ready.SetReadDeadline(time.Now().Add(successorStartMax)); err == nil {
		_, err = ready.Read(make([]byte, 1))
	}
	if err == nil {
		_, err = daemon.SdNotify(false, fmt.Sprintf("MAINPID=%d", successor.Process.Pid))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the new program: %w", err), successor.Process.Kill(), successor.Wait())
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = successor.Wait() // it has logged its error
	}()
	return done, nil
}

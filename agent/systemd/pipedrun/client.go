package pipedrun

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/systemd/verbatim"
)

// checkEach is how often the client asks systemd about a service that has not connected yet.
const checkEach = time.Second

// run is the client. It returns the command's exit code.
func (j Job) run(socket string) (int, error) {
	conn, err := j.start(socket)
	if err != nil {
		return 0, fmt.Errorf("start %s: %w", j.Unit, err)
	}
	defer conn.Close()
	if err := j.send(conn); err != nil {
		return 0, fmt.Errorf("send the command to %s: %w", j.Unit, err)
	}
	var ended outcome
	if json.NewDecoder(conn).Decode(&ended) != nil {
		return exitKilled, nil // with the whole service
	}
	if ended.Error != "" {
		return 0, errors.New(ended.Error)
	}
	return ended.Exit, nil
}

// start starts the service, and returns the supervisor's connection.
func (j Job) start(socket string) (*net.UnixConn, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	unix.Umask(0o077)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	flags := []string{"--quiet", "--collect", "--service-type=exec", "--unit=" + j.Unit}
	supervisor := verbatim.Command(self, supervisorFlag, socket)
	cmd := exec.Command("systemd-run", slices.Concat(flags, j.Flags, []string{"--"}, supervisor)...)
	runtime.LockOSThread() // Pdeathsig follows the thread
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	var failure error
	if said, err := cmd.CombinedOutput(); err != nil {
		// A daemon-reexec cuts systemd-run off, although the service may start.
		failure = fmt.Errorf("systemd-run: %w: %s", err, bytes.TrimSpace(said))
	}
	for {
		if err := listener.SetDeadline(time.Now().Add(checkEach)); err != nil {
			return nil, err
		}
		conn, err := listener.AcceptUnix()
		switch {
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return conn, err
		case exec.Command("systemctl", "--quiet", "is-active", "--", j.Unit).Run() == nil:
		case failure != nil:
			return nil, failure
		default:
			return nil, fmt.Errorf("it ended before it had its command; see journalctl -u %s", j.Unit)
		}
	}
}

// send writes one byte, which carries the streams, and then the order.
func (j Job) send(conn *net.UnixConn) error {
	if err := checkPeer(conn); err != nil {
		return err
	}
	var streams []byte
	if j.Pipe {
		streams = unix.UnixRights(unix.Stdin, unix.Stdout, unix.Stderr)
	}
	if _, _, err := conn.WriteMsgUnix([]byte{0}, streams, nil); err != nil {
		return err
	}
	o := order{ForwardTerm: slices.Contains(j.Flags, "--property=KillMode=mixed")}
	for _, arg := range j.Argv {
		o.Argv = append(o.Argv, []byte(arg))
	}
	return json.NewEncoder(conn).Encode(o)
}

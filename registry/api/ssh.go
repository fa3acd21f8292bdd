package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// StdioCommand is what clusterctl runs on the machine that an ssh:// endpoint names: it
// connects its standard input and output with the socket there.
const StdioCommand = "dial-stdio"

// An endpoint ssh://user@host?tls needs no rights on its machine. ssh only carries the connection, and
// the client shows its certificate, as to an https endpoint.
const (
	// StdioTLS is the argument of [StdioCommand] for such an endpoint.
	StdioTLS = "tls"
	// TLSSocket lies beside clusterd's socket, and serves the same as the API's port. Unlike the
	// machine's address, it can be found by any user.
	TLSSocket = "tls.sock"
)

// IsTLSOverSSH reports whether an endpoint has the form ssh://user@host?tls.
func IsTLSOverSSH(endpoint string) bool {
	return strings.HasPrefix(endpoint, "ssh://") && strings.HasSuffix(endpoint, "?"+StdioTLS)
}

// CertificateCommand is the command that gets a certificate through the login of an ssh endpoint.
func CertificateCommand(endpoint string) string {
	target, _, _ := strings.Cut(strings.TrimPrefix(endpoint, "ssh://"), "?")
	return "clusterctl machine add " + target
}

// sshWait is how long a login may take, with a person who types a password.
const sshWait = 2 * time.Minute

// sshDrainWait is how long ssh's messages are still read once it has ended.
const sshDrainWait = time.Second

// sshArgs are the arguments for the user's own ssh, whose configuration, keys and known
// hosts count.
func sshArgs(name string) ([]string, error) {
	target := name
	command := "clusterctl " + StdioCommand
	if plain, sudo := strings.CutSuffix(name, "?sudo"); sudo {
		target = plain
		command = "sudo -n " + command
	} else if IsTLSOverSSH(name) {
		target = strings.TrimSuffix(name, "?"+StdioTLS)
		command += " " + StdioTLS
	}
	u, err := url.Parse(target)
	if err != nil || u.Hostname() == "" || u.Path != "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, BadRequest("endpoint %s: write it as ssh://user@host, with :port where ssh's own configuration doesn't say it", name)
	}
	args := []string{"-T"}
	if user := u.User.Username(); user != "" {
		args = append(args, "-l", user)
	}
	if _, has := u.User.Password(); has {
		return nil, BadRequest("endpoint ssh://%s: leave the password out; ssh asks for it", u.Host)
	}
	if port := u.Port(); port != "" {
		args = append(args, "-p", port)
	}
	return append(args, "--", u.Hostname(), command), nil
}

// sshConn is a connection through an ssh that runs as long as it is open.
type sshConn struct {
	net.Conn
	// greeting holds what a shell printed at its start, and the beginning of
	// clusterd's answer, until that is read. Reading and writing share it.
	begins   sync.Mutex
	greeting []byte
	answered bool
	ssh      *exec.Cmd
	stderr   bytes.Buffer // to be read once over is closed
	over     chan struct{}
	close    sync.Once
}

// sshError is the message of an ssh that ended before there was an answer.
type sshError struct {
	message string
	exit    int
}

func (e *sshError) Error() string { return e.message }

// SSHCommand is the command line of an ssh that leads to a clusterd.
type SSHCommand []string

// Dial starts ssh. A failure to connect only shows at the first read.
func (command SSHCommand) Dial() (net.Conn, error) {
	// macOS has no SOCK_CLOEXEC. The lock keeps another child from inheriting the sockets.
	syscall.ForkLock.RLock()
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(ends[0])
		syscall.CloseOnExec(ends[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(ends[0]), "ssh"), os.NewFile(uintptr(ends[1]), "ssh")
	defer ours.Close()
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, err
	}
	c := &sshConn{Conn: conn, ssh: exec.Command(command[0], command[1:]...), over: make(chan struct{})}
	c.ssh.Stdin, c.ssh.Stdout, c.ssh.Stderr = theirs, theirs, &c.stderr
	c.ssh.WaitDelay = sshDrainWait // with ControlPersist, a process that stays may keep stderr open
	if err := c.ssh.Start(); err != nil {
		conn.Close()
		return nil, &sshError{message: err.Error()}
	}
	go func() {
		defer close(c.over)
		_ = c.ssh.Wait() // how it ended is in its state
	}()
	return c, nil
}

// answerBegins is the beginning of every answer from clusterd. A shell may print
// something before it.
const answerBegins = "HTTP/1."

// greetingMax is how much a shell may print before the answer.
const greetingMax = 1 << 20

// Read skips a shell's greeting. If ssh failed, the error says why.
func (c *sshConn) Read(b []byte) (int, error) {
	if n, err := c.readFirst(b); n > 0 || err != nil {
		return n, c.why(err)
	}
	n, err := c.Conn.Read(b)
	return n, c.why(err)
}

// readFirst reads up to the answer, and returns the part of the answer that it has
// read; 0 once all of that was returned.
func (c *sshConn) readFirst(b []byte) (int, error) {
	c.begins.Lock()
	defer c.begins.Unlock()
	for !c.answered {
		var some [512]byte
		n, err := c.Conn.Read(some[:])
		c.greeting = append(c.greeting, some[:n]...)
		if at := bytes.Index(c.greeting, []byte(answerBegins)); at >= 0 {
			c.greeting, c.answered = c.greeting[at:], true
		} else if err != nil {
			return 0, err
		} else if len(c.greeting) > greetingMax {
			return 0, &sshError{message: "the remote shell prints too much output; make it print only in interactive sessions"}
		}
	}
	n := copy(b, c.greeting)
	c.greeting = c.greeting[n:]
	return n, nil
}

// Write also says why ssh failed.
func (c *sshConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.why(err)
}

// why is what ssh said as it ended, or else err.
func (c *sshConn) why(err error) error {
	if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		return err
	}
	<-c.over
	_, _ = c.readFirst(nil) // all that it said before it ended
	c.begins.Lock()
	defer c.begins.Unlock()
	exit := c.ssh.ProcessState.ExitCode()
	said := strings.TrimSpace(c.stderr.String())
	if said == "" && !c.answered {
		said = strings.TrimSpace(string(c.greeting)) // for example from an account without a shell
	}
	if exit == 0 || said == "" {
		return err
	}
	return &sshError{message: said, exit: exit}
}

// Close ends ssh, too.
func (c *sshConn) Close() error {
	err := c.Conn.Close()
	c.close.Do(func() { _ = c.ssh.Process.Signal(syscall.SIGTERM) }) // an error means that it has ended
	return err
}

// explainSSH turns the message of ssh, or of the remote clusterctl, into an error.
func explainSSH(name string, said *sshError) *Problem {
	lines := strings.Split(said.message, "\n")
	last := strings.TrimPrefix(strings.TrimSpace(lines[len(lines)-1]), "clusterctl: ")
	p := &Problem{ID: NotReached, Exit: ExitNoAnswer, Message: fmt.Sprintf("connect to %s: %s", name, last)}
	switch {
	case said.exit == ExitRefused || strings.Contains(last, "Permission denied"):
		p.Exit = ExitRefused
	case strings.HasPrefix(last, "sudo") && strings.Contains(last, "is required"):
		p.Exit = ExitRefused
		p.Message += "; get a certificate instead: " + CertificateCommand(name)
	case strings.Contains(last, "Host key verification failed"):
		p.Message += "; log in there with ssh, and check the key"
	case said.exit == 127:
		p.Message += "; clusterctl has to be installed there, too"
	case said.exit == ExitUsage:
		p.Message += "; the clusterctl there may be older than this one"
	}
	return p
}

package main

import (
	"bufio"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// A one-off container has two processes of nsrun; see package oneoff. That of the unit listens on a
// socket. That of the exec session sends its standard streams and a request, and then a byte for
// each change of the terminal's size. The answer is one byte, the exit code.

// oneOffRequest is what a client adds to the unit's flags.
type oneOffRequest struct {
	command, env         []string
	stdin, tty, confined bool
}

// write sends the strings quoted, since JSON would mangle those that are not UTF-8.
func (r oneOffRequest) write(w io.Writer) error {
	text := fmt.Appendf(nil, "%t %t %t %d %d", r.stdin, r.tty, r.confined, len(r.command), len(r.env))
	for _, s := range slices.Concat(r.command, r.env) {
		text = fmt.Appendf(text, " %q", s)
	}
	_, err := w.Write(append(text, '\n'))
	return err
}

func readOneOffRequest(in *bufio.Reader) (r oneOffRequest, err error) {
	var arguments, variables uint
	_, err = fmt.Fscan(in, &r.stdin, &r.tty, &r.confined, &arguments, &variables)
	all := make([]string, arguments+variables)
	for i := 0; i < len(all) && err == nil; i++ {
		_, err = fmt.Fscanf(in, " %q", &all[i])
	}
	if err == nil {
		_, err = in.ReadByte()
	}
	r.command, r.env = all[:arguments], all[arguments:]
	return r, err
}

// oneOffSocket is named by a hash, since a unit's name can be longer than a socket's.
func (a *app) oneOffSocket(unit string) string {
	h := fnv.New128a()
	h.Write([]byte(unit))
	return filepath.Join(a.dir.OneOffsDir(), fmt.Sprintf("%x", h.Sum(nil)))
}

func (o *runOptions) isOneOff() bool {
	return slices.Contains(o.spec.Labels, oneoff.Annotation) && runtime.HandedOver()
}

// runOneOff waits for the client, and runs the container in the foreground, on the client's
// streams. The exit code is the client's business, so the unit ends well in any case.
func (a *app) runOneOff(o *runOptions, rest []string) error {
	conn, err := awaitClient(a.oneOffSocket(ownUnit()))
	if err != nil {
		return fmt.Errorf("wait for the client: %w", err)
	}
	in := bufio.NewReader(conn)
	r, err := readOneOffRequest(in)
	if err != nil {
		return fmt.Errorf("read the client's request: %w", err)
	}
	os.Unsetenv("NOTIFY_SOCKET") // there is no hand-over
	os.Unsetenv("SYSTEMD_EXEC_PID")
	o.spec.Stdin, o.spec.TTY, o.env = r.stdin, r.tty, append(o.env, r.env...)
	if len(rest) > 0 { // the image, and perhaps the further words of an entrypoint
		rest = append(rest, r.command...)
	}
	go a.followClient(in, o.spec.Name) // it ends with the process
	if r.confined && o.userns != "auto" {
		err = errors.New("it may run with the machine's user IDs, so a deployer may not start it; ask an operator")
	} else {
		err = a.runParsed(o, rest)
	}
	_, _ = conn.Write([]byte{byte(a.exitCode("run", err))}) // a client that is gone needs no answer
	return nil
}

// followClient passes on the terminal's size, and stops the container when the client is gone.
func (a *app) followClient(in *bufio.Reader, name string) {
	for _, err := in.ReadByte(); err == nil; _, err = in.ReadByte() {
		unix.Kill(os.Getpid(), unix.SIGWINCH)
	}
	_ = a.dir.Stop(name, "", -1) // if it has not started yet, the signal prevents that
	unix.Kill(os.Getpid(), unix.SIGTERM)
}

// awaitClient tells systemd that the unit has started, accepts one connection, and takes its streams.
func awaitClient(path string) (*os.File, error) {
	listener, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(listener)
	os.Remove(path) // of an earlier start
	defer os.Remove(path)
	err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), unix.Bind(listener, &unix.SockaddrUnix{Name: path}), unix.Listen(listener, 1))
	if err == nil {
		err = runtime.NotifySystemd(os.Getenv("NOTIFY_SOCKET"), os.Getpid(), "READY=1")
	}
	if err != nil {
		return nil, err
	}
	fd, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), takeStreams(fd)
}

func takeStreams(conn int) error {
	rights := make([]byte, unix.CmsgSpace(3*4))
	_, n, _, _, err := unix.Recvmsg(conn, make([]byte, 1), rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return err
	}
	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if err != nil || len(messages) != 1 {
		return errors.New("it has sent no streams")
	}
	streams, err := unix.ParseUnixRights(&messages[0])
	for i, fd := range streams {
		err = errors.Join(err, unix.Dup3(fd, i, 0), unix.Close(fd))
	}
	return err
}

// startOneOff gives a waiting unit our streams, and ends as its container does.
func (a *app) startOneOff(unit string, o *execOptions) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket: %w", err)
	}
	conn := os.NewFile(uintptr(fd), unit)
	defer conn.Close()
	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: a.oneOffSocket(unit)}); err != nil {
		return usageError{fmt.Errorf("%s does not wait for a command, so nothing was run: %w", unit, err)}
	}
	resized := make(chan os.Signal, 1)
	signal.Notify(resized, unix.SIGWINCH)
	r := oneOffRequest{command: o.spec.Argv[1:], env: o.spec.Env, stdin: o.spec.Stdin, tty: o.spec.TTY, confined: o.confined}
	if err := errors.Join(unix.Sendmsg(fd, []byte{0}, unix.UnixRights(0, 1, 2), nil, unix.MSG_NOSIGNAL), r.write(conn)); err != nil {
		return usageError{fmt.Errorf("start %s: %w", unit, err)}
	}
	go func() { // it ends with the process
		for range resized {
			_, _ = conn.Write([]byte{0}) // the read below notices the end
		}
	}()
	var code [1]byte
	if _, err := conn.Read(code[:]); err != nil {
		fmt.Fprintf(a.stderr, "%s: %s was killed\n", a.name, unit)
		return exitError(runtime.ExitSignal + int(unix.SIGKILL))
	}
	return exitError(code[0])
}

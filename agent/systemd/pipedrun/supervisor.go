package pipedrun

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"

	"golang.org/x/sys/unix"
)

// supervise is the service's main process. It returns the command's exit code.
func supervise(socket string) (int, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0, fmt.Errorf("ask for the service's command: %w", err)
	}
	defer conn.Close()
	var ended outcome
	ended.Exit, err = serve(conn)
	if err != nil {
		ended.Error = err.Error()
	}
	if json.NewEncoder(conn).Encode(ended) != nil {
		return 0, err // the job was cancelled, which systemd should not log as a failure
	}
	return ended.Exit, err
}

func serve(conn *net.UnixConn) (int, error) {
	if err := checkPeer(conn); err != nil {
		return 0, err
	}
	streams, err := receiveStreams(conn)
	if err != nil {
		return 0, fmt.Errorf("receive the standard streams: %w", err)
	}
	var o order
	if err := json.NewDecoder(conn).Decode(&o); err != nil {
		return 0, fmt.Errorf("receive the command: %w", err)
	}
	if len(o.Argv) == 0 {
		return 0, errors.New("receive the command: it is empty")
	}
	cmd := exec.Command(string(o.Argv[0]))
	for _, arg := range o.Argv[1:] {
		cmd.Args = append(cmd.Args, string(arg))
	}
	cmd.Stdin = streams[0]
	cmd.Stdout = streams[1]
	cmd.Stderr = streams[2]
	return runToEnd(cmd, o.ForwardTerm)
}

// receiveStreams returns the client's three streams, or the service's if the client sends none.
func receiveStreams(conn *net.UnixConn) ([]*os.File, error) {
	const descriptorBytes = 4
	streams := []*os.File{os.Stdin, os.Stdout, os.Stderr}
	control := make([]byte, unix.CmsgSpace(len(streams)*descriptorBytes))
	_, n, flags, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	if flags&unix.MSG_CTRUNC != 0 {
		return nil, errors.New("the kernel withheld them; look for a denial by SELinux or AppArmor")
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) == 0 {
		return streams, err
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	for i := range min(len(streams), len(descriptors)) {
		streams[i] = os.NewFile(uintptr(descriptors[i]), streams[i].Name())
	}
	return streams, os.Unsetenv("JOURNAL_STREAM")
}

// runToEnd outlives the signals that systemd and a terminal send to all processes of the service.
// It catches them, because the command would inherit ignored ones.
func runToEnd(cmd *exec.Cmd, forwardTerm bool) (int, error) {
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGINT, unix.SIGQUIT)
	term := make(chan os.Signal, 1)
	signal.Notify(term, unix.SIGTERM)
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	cameBeforeStart := len(term) > 0
	if forwardTerm || cameBeforeStart {
		go func() { _ = cmd.Process.Signal(<-term) }() // the command may have ended
	}
	if err := cmd.Wait(); cmd.ProcessState == nil {
		return 0, err
	}
	if !cmd.ProcessState.Exited() {
		return exitKilled, nil
	}
	return cmd.ProcessState.ExitCode(), nil
}

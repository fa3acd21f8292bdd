package pipedrun

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/systemd/verbatim"
)

// The first arguments of the two processes. They are flags, so a program that doesn't call Main refuses them.
const (
	clientFlag     = "--relay-client"
	supervisorFlag = "--relay-supervisor"
)

// Exit codes that are not the command's own, as systemd-run has them.
const (
	exitNotStarted = 1
	exitKilled     = 255
)

// Job is a command and its service.
type Job struct {
	Unit  string
	Pipe  bool     // false: the command has the service's standard streams
	Flags []string // of systemd-run
	Argv  []string
}

// order is what the client sends after its streams.
type order struct {
	Argv        [][]byte // JSON would change strings that are not UTF-8
	ForwardTerm bool     // systemd sends SIGTERM only to the supervisor
}

// outcome is the supervisor's answer.
type outcome struct {
	Exit  int
	Error string // why the command did not start
}

// Command returns the job's client, with an environment that it extends. After the command's
// Cancel, the job does not start; if it has started, it runs on.
func (j Job) Command(ctx context.Context, env []string) *exec.Cmd {
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":") // services don't see the daemon's /tmp
	socket := filepath.Join(cmp.Or(dir, os.TempDir()), j.Unit+".sock")
	head := []string{clientFlag, socket, j.Unit, strconv.FormatBool(j.Pipe)}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", slices.Concat(head, j.Flags, []string{"--"}, j.Argv)...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(slices.Clone(env), "PATH="+os.Getenv("PATH"))
	cmd.Cancel = func() error {
		defer os.Remove(socket)
		return cmd.Process.Kill()
	}
	return cmd
}

// Main runs the client, the supervisor or a command of package verbatim, and exits, if the program's
// arguments ask for one of them. A program that uses [Job.Command] calls it first.
func Main() {
	const headLength = 4
	var exit int
	var err error
	args := os.Args[1:]
	end := slices.Index(args, "--")
	switch {
	case verbatim.IsEncoded(args):
		err = fmt.Errorf("clusterd: %w", verbatim.Exec(args))
	case len(args) == 2 && args[0] == supervisorFlag:
		exit, err = supervise(args[1])
	case end >= headLength && args[0] == clientFlag:
		job := Job{Unit: args[2], Pipe: args[3] == "true", Flags: args[headLength:end], Argv: args[end+1:]}
		exit, err = job.run(args[1])
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		exit = exitNotStarted
	}
	os.Exit(exit)
}

// checkPeer refuses another user's process, which must neither get the streams nor give a command.
func checkPeer(conn *net.UnixConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	read := func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }
	if err := raw.Control(read); err != nil {
		return err
	}
	if err == nil && int(peer.Uid) != os.Geteuid() {
		return fmt.Errorf("the other end of the socket belongs to user %d", peer.Uid)
	}
	return err
}

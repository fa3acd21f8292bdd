package sshhost

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshmux"
)

// Runner runs scripts as root on one machine.
type Runner interface {
	// Run runs a script with sh -e, and returns its standard output without the last line ends.
	// If the script fails, the error is a [*ScriptError].
	Run(ctx context.Context, script string, stdin []byte) (string, error)
}

// ScriptError is a script that has ended with a code other than 0.
type ScriptError struct {
	Code   int
	Stderr string
}

func (e *ScriptError) Error() string {
	const linesMax = 6
	lines := strings.Split(strings.TrimSpace(e.Stderr), "\n")
	return cmp.Or(strings.Join(lines[max(0, len(lines)-linesMax):], "; "), fmt.Sprintf("exit code %d", e.Code))
}

// ErrDisconnected means that ssh has ended. A script that had begun still runs to its end.
var ErrDisconnected = errors.New("no ssh connection")

// Shell is a [Runner] over one ssh connection. Concurrent scripts run one after the other.
type Shell struct {
	Login

	mu   sync.Mutex
	in   io.WriteCloser
	out  *bufio.Reader
	mark string // begins the line that ends an answer
	stop func()
}

// Quote makes a text one word of sh.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// start runs ssh, and skips what the login shell prints.
func start(ctx context.Context, t Target, stderr io.Writer) (*Shell, error) {
	args := append(t.args("-T"), "exec /bin/sh")
	options := sshmux.Options(ctx, append([]string{"ssh"}, args...), false)
	ssh := exec.Command("ssh", append(options, args...)...)
	ssh.Stderr = stderr
	ssh.WaitDelay = 100 * time.Millisecond // with ControlPersist, a process that stays keeps stderr open
	in, err := ssh.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := ssh.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := ssh.Start(); err != nil {
		return nil, fmt.Errorf("%w; install OpenSSH's client", err)
	}
	s := &Shell{in: in, out: bufio.NewReader(out), mark: rand.Text()}
	s.stop = sync.OnceFunc(func() {
		in.Close()
		// ssh gets a moment to log out, or to restore a terminal on which it has asked.
		defer time.AfterFunc(300*time.Millisecond, func() { _ = ssh.Process.Kill() }).Stop()
		_ = ssh.Wait() // it has printed why it ended
	})
	_, _, err = s.exchange(ctx, []byte(s.printMark("0")+"\n"))
	return s, err
}

// Close ends the connection.
func (s *Shell) Close() { s.stop() }

func (s *Shell) printMark(code string) string { return "echo; echo " + s.mark + " " + code }

// exchange sends bytes, and reads up to the next mark. Nothing more may be sent before that
// mark: sh reads ahead, and would take a script's input for commands.
func (s *Shell) exchange(ctx context.Context, send []byte) (answer string, code int, err error) {
	if err := ctx.Err(); err != nil {
		s.Close()
		return "", 0, err
	}
	defer context.AfterFunc(ctx, s.Close)()
	_, _ = s.in.Write(send) // if ssh has ended, the read says so
	var text strings.Builder
	for {
		line, err := s.out.ReadString('\n')
		if err != nil {
			s.Close()
			return "", 0, cmp.Or(ctx.Err(), disconnected(text.String()+line))
		}
		if rest, found := strings.CutPrefix(line, s.mark+" "); found {
			return strings.TrimSuffix(text.String(), "\n"), leadingNumber(rest), nil
		}
		text.WriteString(line)
	}
}

// disconnected keeps a last message, such as a cloud image's advice to log in as another user.
func disconnected(printed string) error {
	if printed = strings.TrimSpace(printed); printed != "" {
		return fmt.Errorf("%w: the machine says %.200q", ErrDisconnected, printed)
	}
	return ErrDisconnected
}

// frame runs one script. Its output is collected on the machine, so that a lost connection can't
// end dpkg with SIGPIPE. Input that the script leaves is discarded. The braces keep sh from
// running a frame that was cut off. ufw follows LANGUAGE despite LC_ALL=C.
const frame = `{ %[1]s
{ said=$({ out=$(head -c %[3]d | { (
set -e; umask 022; cd /; unset LANGUAGE; export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"; eval %[4]s
) 3>&-; code=$?; cat >/dev/null; exit $code; }); code=$?; { printf %%s "$out"; %[2]s; } >&3; } 2>&1); } 3>&1
printf %%s "$said"; %[1]s; }
`

// Run implements [Runner]. Neither the script nor its input appears in a command line.
func (s *Shell) Run(ctx context.Context, script string, stdin []byte) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, _, err := s.exchange(ctx, fmt.Appendf(nil, frame, s.printMark("0"), s.printMark("$code"), len(stdin), Quote(script))); err != nil {
		return "", err
	}
	stdout, code, err := s.exchange(ctx, stdin)
	if err != nil {
		return "", err
	}
	stderr, _, err := s.exchange(ctx, nil)
	if err == nil && code != 0 {
		err = &ScriptError{Code: code, Stderr: stderr}
	}
	return stdout, err
}

const lockFile = "/run/clusterd-setup.lock"

// Locked makes a script wait for other locked scripts, such as one of an interrupted command.
func Locked(script string) string {
	return `umask 077; exec 9>>` + lockFile + `; umask 022
flock -w 900 9 || { echo "another clusterctl has been changing this machine for 15 minutes; see fuser -v ` + lockFile + `" >&2; exit 1; }
(
` + script + `
) 9>&-`
}

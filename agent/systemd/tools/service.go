package tools

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/systemd/pipedrun"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// stopMax is how long systemd may take to accept a stop; a daemon-reload blocks it for a while.
const stopMax = 30 * time.Second

// Service describes a transient service, in which a program has rights that clusterd lacks.
type Service struct {
	Prefix      string // of its name; the rest is random
	Description string
	Flags       []string      // further flags of systemd-run
	NoPipe      bool          // false: the program gets the command's standard input, output and error
	StopWait    time.Duration // how long a cancelled command waits for the service's end; zero: a second
}

// Command returns a command that runs argv, byte for byte, in a new service, and ends with its exit
// code. The service is stopped when ctx ends. The calling program must begin with [pipedrun.Main].
func (s Service) Command(ctx context.Context, argv ...string) *exec.Cmd {
	name := s.Prefix + strings.ToLower(rand.Text()[:12]) + ".service"
	literal := strings.NewReplacer("%", "%%").Replace
	flags := []string{"--description=" + literal(s.Description)}
	if s.NoPipe {
		flags = append(flags, "--property=SyslogIdentifier="+literal(filepath.Base(argv[0])))
	}
	cmd := pipedrun.Job{Unit: name, Pipe: !s.NoPipe, Flags: slices.Concat(flags, s.Flags), Argv: argv}.Command(ctx, Env())
	kill := cmd.Cancel
	cmd.Cancel = func() error {
		err := kill() // first, or it could start the service after the stop
		stopService(name, cmp.Or(s.StopWait, time.Second))
		return err
	}
	return cmd
}

// stopService returns after wait at the latest, so that a busy systemd can't delay clusterd's own
// stop. The request then continues in the background.
func stopService(name string, wait time.Duration) {
	ctx, done := context.WithTimeout(context.Background(), stopMax)
	go func() {
		defer done()
		_, _ = Run(ctx, io.Discard, "systemctl", "stop", "--", name) // the service may have ended
	}()
	backoff.Sleep(ctx, wait)
}

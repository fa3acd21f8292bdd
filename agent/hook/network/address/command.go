package address

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/unit"
)

// WithCommands makes the hook run AddressCommand=. It calls changed after each change of results.
func (h *Hook) WithCommands(env hook.Env, results *Results, changed func()) *Hook {
	a := &h.assigner
	a.results, a.changed, a.runDir, a.log = results, changed, env.RunDir, env.Log
	a.recallFailures()
	a.run = func(ctx context.Context, c claim) error { return runCommand(ctx, c, env.RunDir) }
	a.isOurs = func(ctx context.Context, c claim) bool {
		held, _ := h.holds(c.address.Addr()) // it is asked again
		return held && isAssigned(ctx, env, c.unit)
	}
	return h
}

// Run runs the commands.
func (h *Hook) Run(ctx context.Context) { h.assigner.serve(ctx) }

// isAssigned needs a majority of the control machines. A machine that is cut off from them may still
// reach the provider, and would take the address from its successor.
func isAssigned(ctx context.Context, env hook.Env, name unit.Name) bool {
	if env.Epoch() == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	found, err := env.Store.Range(ctx, registry.Single(registry.AssignmentKey(env.Machine, name)))
	if err != nil || len(found.Records) == 0 {
		return false
	}
	a, err := registry.Decode[registry.Assignment](found.Records[0])
	return err == nil && a.Target != registry.Target_GONE
}

type notInstalledError struct{ program string }

func (e notInstalledError) Error() string { return "is not installed: there is no " + e.program }

// runCommand returns an error that continues the sentence "the command …". systemd kills the
// command when the unit stops, and keeps the address until then, also while clusterd is down.
func runCommand(ctx context.Context, c claim, runDir string) error {
	argv := strings.Fields(c.Command)
	if _, err := os.Stat(argv[0]); errors.Is(err, fs.ErrNotExist) {
		return notInstalledError{argv[0]}
	}
	hostname, _ := os.Hostname() // it can't fail on Linux
	flags := []string{
		// Not PartOf= the holder: systemd would drop its stop for good if the command was just starting.
		"--property=Requisite=" + string(c.holder()), "--property=After=" + string(c.holder()),
		"--property=StopPropagatedFrom=" + string(c.unit), "--property=KillSignal=KILL",
		"--property=RuntimeMaxSec=" + (commandMax + time.Second).String(),
		"--setenv=HOME=/root", "--setenv=ADDRESS=" + c.address.Addr().String(), "--setenv=MACHINE=" + hostname,
	}
	if c.Secret != "" {
		flags = append(flags, "--setenv=SECRET_FILE="+filepath.Join(secrets.Dir(runDir), string(c.unit), c.Secret))
	}
	service := tools.Service{Prefix: provider.ServicePrefix, Description: "Assignment of " + c.address.Addr().String(), Flags: flags, NoPipe: true}
	said, err := service.Command(ctx, argv...).CombinedOutput() // of systemd-run; the command's is in the journal
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(said) == 0 {
		return fmt.Errorf("failed with exit code %d", exit.ExitCode())
	}
	if err != nil {
		return fmt.Errorf("did not start: %w: %.200s", err, strings.TrimSpace(string(said)))
	}
	return nil
}

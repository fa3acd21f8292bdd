package reach

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/machine/reach/pathtest"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry/network/reach"
)

// unitPrefix begins the names of the services that run package trial.
const unitPrefix = "clusterd-paths-"

// command runs the program in a service. explain adds the program's own words to an error.
func (m *Machine) command(ctx context.Context, verb string) (cmd *exec.Cmd, explain func(error) error) {
	const wait = 100 * time.Millisecond // the service has the pipes, and must not delay clusterd's stop
	service := tools.Service{Prefix: unitPrefix, Description: "Check of network paths", StopWait: wait}
	for _, p := range []string{
		"RuntimeMaxSec=" + tryMax.String(), "KillSignal=SIGKILL", "LogLevelMax=warning", "NoNewPrivileges=yes",
		"CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW CAP_SYS_ADMIN CAP_SYS_PTRACE CAP_DAC_READ_SEARCH",
	} {
		service.Flags = append(service.Flags, "--property="+p)
	}
	cmd = service.Command(ctx, slices.Concat(m.Program, []string{verb})...)
	var said bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &said, wait
	return cmd, func(err error) error {
		if err == nil || errors.Is(err, exec.ErrWaitDelay) {
			return nil
		}
		return fmt.Errorf("run %s %s with systemd-run: %w: %s", strings.Join(m.Program, " "), verb, err, strings.TrimSpace(said.String()))
	}
}

func (m *Machine) runTrial(ctx context.Context, o pathtest.Order, witness pathtest.Witness) (reach.Report, error) {
	cmd, explain := m.command(ctx, pathtest.VerbMeasure)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return reach.Report{}, err
	}
	if err := cmd.Start(); err != nil {
		return reach.Report{}, explain(err)
	}
	defer context.AfterFunc(ctx, func() { out.Close() })()
	report, err := pathtest.Ask(in, out, o, witness)
	in.Close()
	_ = cmd.Wait() // a program that fails sends no report
	return report, explain(err)
}

package machinecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/ingresscmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/machinecmd/newsite"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/enroll"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/registry/api"
)

// readRestore puts the files of --restore into the request.
func (a *addition) readRestore(ctx context.Context) error {
	request, err := a.restore.Read(ctx, a.Stderr)
	switch {
	case err != nil:
		return err
	case request != nil:
		a.request.Restore = &enroll.Restore{Request: *request, Agree: a.agreeToRestore}
	default:
		a.Connection.Key = a.restore.KeyFile()
	}
	return nil
}

func (a *addition) agreeToRestore(ctx context.Context, b siterestore.Backup) error {
	if a.stillAnswers(ctx, b.Cluster) {
		running := cli.Failure(api.ExitRefused, "machine add: cluster %s still answers this client; to add the machine to it, leave out --restore; for its data or a drill, see clusterctl help recovery", b.Cluster)
		return fmt.Errorf("%w\nmachine add: %w", running, enroll.ErrNotRestored)
	}
	fmt.Fprint(a.Stdout, newsite.Describe(b))
	if a.yes {
		return nil
	}
	if err := a.Confirm(ctx, "machine add", "Restore this cluster?"); err != nil {
		return fmt.Errorf("machine add: %w", enroll.ErrNotRestored)
	}
	return nil
}

// stillAnswers asks through the user's context. The new server can't do that: it may not reach the
// cluster's network, and the backup lacks the machines that have joined since.
func (a *addition) stillAnswers(ctx context.Context, cluster string) bool {
	const limit = 20 * time.Second
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return a.Answers(limited, cluster)
}

// finishRestore follows the plan's Apply. For a restore that is complete, it only prints the DNS records.
func (a *addition) finishRestore(ctx context.Context, plan *enroll.Plan, client *api.Client) error {
	backup, isOpen := plan.Restored()
	if !isOpen {
		a.Note("clusterctl: note: the machines are in the backup's cluster already, so nothing is restored; to set data back: clusterctl restore")
		return ingresscmd.PrintRecords(ctx, a.Program, client)
	}
	a.Report.Changed(cli.Change{Kind: "cluster", Action: "restore"})
	if err := a.removeReplaced(ctx, client); err != nil {
		return err
	}
	site := newsite.Site{Program: a.Program, API: client, Backup: backup, Repository: plan.Restore.Repository}
	if err := site.Finish(ctx); err != nil {
		return err
	}
	return plan.EndRestore(ctx)
}

// removeReplaced does for the first machine what a join does for the others: a host name means one machine.
func (a *addition) removeReplaced(ctx context.Context, client *api.Client) error {
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return err
	}
	for _, old := range list.Machines {
		replaces := func(m *enroll.Machine) bool {
			return m.MachineID != old.ID && strings.EqualFold(m.Hostname, old.Hostname)
		}
		if old.State == api.StateAlive || !slices.ContainsFunc(a.request.Machines, replaces) {
			continue
		}
		if _, err := client.RemoveMachine(ctx, old.ID, false); err != nil {
			return fmt.Errorf("remove the lost machine %s: %w", old.Called(), err)
		}
		reportMachines(a.Program, "remove", old)
	}
	return nil
}

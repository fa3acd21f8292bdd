package enroll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// await polls the machines. Calls may fail meanwhile, as the control machines change.
func await(ctx context.Context, cluster Cluster, done func([]api.Machine) bool) error {
	return poll(ctx, func() (bool, error) {
		all, err := cluster.Machines(ctx)
		return err == nil && done(all), err
	})
}

// poll returns the last error of ask if the time is up.
func poll(ctx context.Context, ask func() (done bool, _ error)) error {
	const limit, interval = time.Minute, 250 * time.Millisecond
	for began := time.Now(); ; {
		done, err := ask()
		if done {
			return nil
		}
		if time.Since(began) > limit {
			return errors.Join(err, fmt.Errorf("not done after %v", limit))
		}
		if !backoff.Sleep(ctx, interval) {
			return ctx.Err()
		}
	}
}

func awaitAlive(ctx context.Context, cluster Cluster, id registry.MachineID) error {
	err := await(ctx, cluster, func(all []api.Machine) bool {
		return slices.ContainsFunc(all, func(m api.Machine) bool { return m.ID == id && m.State == api.StateAlive })
	})
	if err != nil {
		return fmt.Errorf("%w; see journalctl -u clusterd there", err)
	}
	return nil
}

// membersScript prints the number of control machines that a machine has created its cluster for, or 0.
const membersScript = `sed -n 's/^ *"members": \([0-9]*\),$/\1/p' /var/lib/clusterd/identity.json`

// awaitControl lets the next command, and the client's configuration, see all control machines.
func awaitControl(ctx context.Context, cluster Cluster) error {
	var all []api.Machine
	if err := await(ctx, cluster, func(listed []api.Machine) bool { all = listed; return true }); err != nil {
		return err
	}
	wanted := 0
	for _, m := range all {
		if m.Member && m.State == api.StateAlive && wanted == 0 {
			out, _ := cluster.Run(ctx, m.ID, membersScript) // the default will do
			wanted, _ = strconv.Atoi(out)
		}
	}
	return await(ctx, cluster, func(all []api.Machine) bool { return hasControlMachines(all, cmp.Or(wanted, 3)) })
}

// hasControlMachines reports whether no further machine is about to become one. They come in pairs.
func hasControlMachines(all []api.Machine, wanted int) bool {
	serving, possible := 0, 0
	for _, m := range all {
		willing := m.Choice == "" || m.Choice == api.Promoted
		if m.Member && m.Gate != "" {
			serving++
		}
		if willing && m.State != api.StateDead { // one that changes its role may be silent meanwhile
			possible++
		}
	}
	externalEtcd := !slices.ContainsFunc(all, func(m api.Machine) bool { return m.Member })
	return externalEtcd || serving >= min(wanted, possible-1+possible%2)
}

func networksStep(c *change, cluster Cluster) step {
	return step{text: "wait for its networks and ingress", run: func(ctx context.Context) error {
		return poll(ctx, func() (bool, error) {
			err := cluster.Starting(ctx, c.MachineID)
			return err == nil, err
		})
	}}
}

package upgradecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// connections are the logins of an upgrade. They stay open, so that nobody is asked for a password halfway.
type connections struct {
	*cli.Program
	known         map[registry.MachineID][]machinecalls.Login
	given, worked map[registry.MachineID]machinecalls.Login
	shells        []*sshhost.Shell
}

func newConnections(ctx context.Context, p *cli.Program, all []api.Machine, flags []string) (*connections, error) {
	given, err := parseLogins(all, flags)
	if err != nil {
		return nil, err
	}
	known, err := p.Logins(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", verb, err)
	}
	return &connections{Program: p, known: known, given: given, worked: map[registry.MachineID]machinecalls.Login{}}, nil
}

// parseLogins reads the values of --ssh. One for a single machine wins over USER@.
func parseLogins(all []api.Machine, flags []string) (map[registry.MachineID]machinecalls.Login, error) {
	given, single := map[registry.MachineID]machinecalls.Login{}, map[registry.MachineID]machinecalls.Login{}
	for _, flag := range flags {
		name, target, isSingle := strings.Cut(flag, "=")
		user, isUser := strings.CutSuffix(flag, "@")
		switch {
		case isSingle:
			named, err := cli.ChooseMachines(all, verb+" --ssh", []string{name})
			if err != nil {
				return nil, err
			}
			parsed, err := sshhost.ParseTarget(target)
			if err != nil {
				return nil, cli.UsageError("%s: %v", verb, err)
			}
			single[named[0].ID] = parsed.Login(false) // the login finds out whether it needs sudo
		case isUser:
			for _, m := range all {
				given[m.ID] = machinecalls.Login{User: user, Host: m.Address}
			}
		default:
			return nil, cli.UsageError("%s: --ssh=%s: write MACHINE=USER@HOST, or USER@ for each machine's address", verb, flag)
		}
	}
	maps.Copy(given, single)
	return given, nil
}

// open logs in to one machine at a time, since ssh and sudo may ask on the terminal.
func (c *connections) open(ctx context.Context, chosen []api.Machine) (machines []machine) {
	for _, listed := range chosen {
		m := machine{Machine: listed}
		m.unreached = c.reach(ctx, &m)
		machines = append(machines, m)
	}
	return machines
}

// reach tries each known login: the recorded one may be an alias in a colleague's configuration of ssh.
func (c *connections) reach(ctx context.Context, m *machine) error {
	ways := c.known[m.ID]
	if given, isGiven := c.given[m.ID]; isGiven {
		ways = []machinecalls.Login{given}
	}
	if len(ways) == 0 {
		return fmt.Errorf("no ssh login is known for it; add --ssh %s=USER@HOST, or --ssh root@ for all machines", m.name())
	}
	var first error
	for _, login := range ways {
		err := c.inspect(ctx, m, login)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, fmt.Errorf("%s: %w; for another login, add --ssh %s=USER@HOST", m.target, err, m.name()))
	}
	return first
}

func (c *connections) inspect(ctx context.Context, m *machine, login machinecalls.Login) error {
	target := sshhost.Target{User: login.User, Host: login.Host, Port: login.Port}
	m.target = target.String()
	if err := cmp.Or(ctx.Err(), login.Check()); err != nil { // a machine reports its own address
		return err
	}
	c.Note("%s: checking", m.name())
	dialer := sshhost.Dialer{Stderr: c.Stderr, Password: sshhost.AskPassword(c.Stderr)}
	shell, err := dialer.Dial(ctx, target)
	if err != nil {
		return err
	}
	c.shells, m.host = append(c.shells, shell), sshHost{shell}
	facts, err := sshhost.Probe(ctx, shell)
	if err != nil {
		return err
	}
	if id := cmp.Or(facts.JoinedAs, facts.MachineID); id != m.ID {
		return fmt.Errorf("that is another machine, %s (%s)", facts.Hostname, id.Short())
	}
	login.Sudo = shell.Sudo
	m.facts, c.worked[m.ID] = facts, login
	m.services, err = m.host.services(ctx)
	return err
}

// record stores the logins that have worked, for the next upgrade. Only --ssh replaces a recorded one.
func (c *connections) record(ctx context.Context, client *api.Client) error {
	if len(c.given) == 0 {
		return nil
	}
	list, err := rpc.Do(ctx, client, rpc.With(machinecalls.ListLoginsCall, "all", "yes"), api.None{})
	for _, m := range list.Machines {
		login, hasWorked := c.worked[m.ID]
		_, isGiven := c.given[m.ID]
		if hasWorked && (isGiven || m.Login == "") {
			err = cmp.Or(err, rpc.Send(ctx, client, rpc.At(machinecalls.SetLoginCall, string(m.ID)), login))
		}
	}
	return err
}

func (c *connections) close() {
	for _, shell := range c.shells {
		shell.Close()
	}
}

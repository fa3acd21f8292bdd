package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Contexts returns the user's contexts.
func (p *Program) Contexts() contexts.Store { return contexts.Open(p.Getenv) }

// ContextName returns the name of the context in use. It is [contexts.Default] if the cluster is
// named in another way.
func (p *Program) ContextName() (string, error) {
	flags := p.Connection
	byFlag := flags.Endpoint != "" || flags.config != ""
	byEnvironment := cmp.Or(p.Getenv("CLUSTERCTL_ENDPOINT"), p.Getenv("CLUSTERCTL_CONFIG"), p.Getenv("CLUSTERD_LAB")) != ""
	switch {
	case flags.context != "" && byFlag:
		return "", UsageError("connect: --context can't be combined with --endpoint or --config; give one of them")
	case flags.context != "":
		return flags.context, nil
	case byFlag || byEnvironment:
		return contexts.Default, nil
	case p.Getenv("CLUSTERCTL_CONTEXT") != "":
		return p.Getenv("CLUSTERCTL_CONTEXT"), nil
	}
	name, err := p.Contexts().Current()
	return name, ContextError("read configuration", err)
}

// ContextError gives an error of package contexts its verb and exit code.
func ContextError(verb string, err error) error {
	if err == nil {
		return nil
	}
	return &api.Problem{Exit: api.ExitUsage, Message: verb + ": " + err.Error(), Err: err}
}

// selected returns the cluster that the command is for. Its Name is empty unless it is a context's
// or a file's. isStored is false for endpoints from a flag or the environment, and for local sockets:
// those are used exactly as given.
func (p *Program) selected() (c contexts.Context, isStored bool, err error) {
	name, err := p.ContextName()
	if err != nil {
		return c, false, err
	}
	if name == contexts.Default {
		return p.DefaultContext()
	}
	c, err = p.Contexts().Get(name)
	flags := p.Connection
	c.Cert = cmp.Or(flags.Cert, c.Cert, p.Getenv("CLUSTERCTL_CERT"))
	c.Key = cmp.Or(flags.Key, c.Key, p.Getenv("CLUSTERCTL_KEY"))
	c.CA = cmp.Or(flags.CA, c.CA, p.Getenv("CLUSTERCTL_CA"))
	return c, true, ContextError("connect", err)
}

// DefaultContext returns what is used without a context. isStored says that it is remote, and from a file.
func (p *Program) DefaultContext() (c contexts.Context, isStored bool, err error) {
	r, err := p.Resolve()
	isGiven := p.Connection.Endpoint != "" || p.Getenv("CLUSTERCTL_ENDPOINT") != ""
	c = contexts.Context{Name: r.Name, Endpoints: contexts.SplitEndpoints(r.Endpoint), Cert: r.Cert, Key: r.Key, CA: r.CA}
	if r.isMissing {
		c.Endpoints = nil
	}
	return c, !isGiven && !strings.Contains(r.Endpoint, "unix://"), err
}

// Context returns the cluster that the command is for. found is false if nothing is configured, or
// if the context that is asked for does not exist yet.
func (p *Program) Context() (c contexts.Context, found bool, err error) {
	c, _, err = p.selected()
	if errors.Is(err, contexts.ErrUnknown) {
		return c, false, ContextError("connect", contexts.CheckName(c.Name))
	}
	return c, len(c.Configured()) > 0, err
}

// SaveContext records c, with the logins of a cluster's machines, in the context that the cluster has or
// in a new one. [Program.Client] uses that context from then on, and first tries the machines of control.
func (p *Program) SaveContext(c contexts.Context, control []registry.MachineID) error {
	name := c.Name
	if has := p.contextOf(c.Cluster); has != "" {
		c.Name = has
	}
	err := p.AddContext(c)
	if errors.Is(err, contexts.ErrTaken) { // the machine that gave the name was reinstalled
		c.Name = fmt.Sprintf("%s-%.8s", name, c.Cluster)
		err = p.AddContext(c)
	}
	if err == nil {
		p.Connection = connection{context: c.Name}
		p.knownControl = control
		p.client, err = p.dial()
	}
	return err
}

// Answers reports whether the user has a context for a cluster, and the cluster answers through it.
func (p *Program) Answers(ctx context.Context, cluster string) bool {
	name := p.contextOf(cluster)
	if name == "" {
		return false
	}
	p.Note("checking whether context %s still answers", name)
	// A program of its own keeps failed logins from counting for later calls.
	asker := Program{Getenv: p.Getenv, Stderr: p.Stderr, Quiet: true, Connection: connection{context: name}}
	defer asker.Close()
	client, err := asker.Client()
	if err == nil {
		_, err = client.MachinesUncounted(ctx)
	}
	return err == nil
}

// contextOf returns the name of a cluster's context, preferably the one in use; empty if it has none.
func (p *Program) contextOf(cluster string) string {
	store := p.Contexts()
	inUse, _ := p.ContextName()
	names, _ := store.Names() // saving reports what is wrong with the directory
	for _, name := range append([]string{inUse}, names...) {
		if c, err := store.Get(name); err == nil && store.Recall(c).Cluster == cluster {
			return name
		}
	}
	return ""
}

// AddContext saves a context. It is chosen only if commands had no cluster before.
func (p *Program) AddContext(c contexts.Context) error {
	store := p.Contexts()
	if err := store.Save(c); err != nil {
		return ContextError("save context "+c.Name, err)
	}
	if p.tracker != nil {
		p.tracker.storeAs(c.Name)
	}
	withoutFlags := Program{Getenv: p.Getenv}
	switch other, found, err := withoutFlags.Context(); {
	case err == nil && !found:
		return ContextError("choose context "+c.Name, store.Use(c.Name))
	case other.Name != c.Name:
		p.Note("saved as context %s; to choose it: clusterctl context use %[1]s", c.Name)
	}
	return nil
}

// Logins returns how each machine may be reached with ssh, the best first: by the user's own login,
// the one that the cluster has recorded, or one like the user's others.
func (p *Program) Logins(ctx context.Context) (map[registry.MachineID][]machinecalls.Login, error) {
	client, err := p.Client()
	if err != nil {
		return nil, err
	}
	list, err := rpc.Do(ctx, client, rpc.With(machinecalls.ListLoginsCall, "all", "yes"), api.None{})
	if err != nil || p.tracker == nil {
		return nil, err
	}
	return p.tracker.loginsOf(list.Machines), nil
}

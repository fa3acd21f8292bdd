package machinecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/upgradecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/enroll"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// addedCluster is the [enroll.Cluster] that machines are added to.
type addedCluster struct {
	p      *cli.Program
	client *api.Client // nil until there is a cluster
	name   string      // of its context; empty: to be named after a machine
	// byOtherMeans says that a flag, a file or the local socket names it. No context is written then.
	byOtherMeans bool
	id           string // as its context has it; empty: unknown
	// hasCertificate says that its context has one.
	hasCertificate bool
}

// describe puts the client's cluster into a request. A cluster that doesn't answer is an error,
// and never a reason to create another. A restore takes its cluster from the backup.
func (c *addedCluster) describe(ctx context.Context, r *enroll.Request) error {
	current, found, err := c.p.Context()
	if c.name = current.Name; err != nil || !found {
		return err
	}
	if r.Restore != nil {
		c.name = "" // SaveContext finds the context, if it is of the backup's cluster
		return nil
	}
	name, _ := c.p.ContextName() // Context has checked it
	c.id, c.byOtherMeans = current.Cluster, name == contexts.Default
	if c.client, err = c.p.Client(); err != nil {
		return err
	}
	version, err := c.client.Version(ctx)
	if err == nil {
		r.Cluster = version.Cluster
		r.Listed, err = c.Machines(ctx)
	}
	if err != nil {
		c.client, r.Cluster, r.Listed = nil, "", nil
		return fmt.Errorf("%w\nif all its servers are lost, add --restore backup.env --key backup.key; to create another cluster, add --context with a new name", err)
	}
	return upgradecmd.CheckReleases(r.Listed)
}

// mayReconnect reports whether root on a control machine may cure an error of describe: the cluster is
// stopped, it refuses the client's certificate or sudo, or the certificate's files are lost.
func (c *addedCluster) mayReconnect(err error) bool {
	isCurable := slices.Contains([]int{api.ExitNoAnswer, api.ExitRefused, api.ExitUsage}, api.ExitCode(err))
	return c.id != "" && c.client == nil && isCurable
}

// checkWritable finds out early whether Connect can save the context.
func (c *addedCluster) checkWritable() error {
	if c.byOtherMeans {
		return nil
	}
	return cli.ContextError("machine add", c.p.Contexts().CheckWritable())
}

func (c *addedCluster) Connect(
	ctx context.Context, id string, members []*enroll.Machine, credentials *contexts.Credentials,
) (err error) {
	c.hasCertificate = c.hasCertificate || credentials != nil
	all := map[registry.MachineID]machinecalls.Login{}
	for _, m := range members {
		login := m.Target.Login(m.Login.Sudo)
		login.TLS = m.TakesCertificate && c.hasCertificate
		all[m.MachineID] = login
	}
	if c.client != nil {
		c.record(ctx, all)
	}
	if c.byOtherMeans {
		return nil
	}
	name := members[0].Target.Host
	if contexts.CheckName(name) != nil {
		name = id
	}
	var control []registry.MachineID
	if c.client == nil { // the first call has only control machines
		control = slices.Sorted(maps.Keys(all))
	}
	saved := contexts.Context{Name: cmp.Or(c.name, name), Cluster: id, Logins: all}
	if credentials != nil {
		if saved, err = c.p.Contexts().SaveCredentials(saved, *credentials); err != nil {
			return cli.ContextError("save the certificate", err)
		}
	}
	if err := c.p.SaveContext(saved, control); err != nil {
		return err
	}
	if c.client, err = c.p.Client(); err == nil {
		_, err = c.client.Version(ctx) // ssh asks its questions now, and not amid the progress
	}
	return err
}

// record tells the cluster how its machines are reached, for other clients.
func (c *addedCluster) record(ctx context.Context, all map[registry.MachineID]machinecalls.Login) {
	for id, login := range all {
		err := rpc.Send(ctx, c.client, rpc.At(machinecalls.SetLoginCall, string(id)), login)
		if err != nil && ctx.Err() == nil {
			c.p.Warn(fmt.Sprintf("other clients won't learn the login %s: %v", login.Endpoint(), err))
		}
	}
}

func (c *addedCluster) Machines(ctx context.Context) ([]api.Machine, error) {
	list, err := c.client.MachinesUncounted(ctx)
	if err == nil && list.Stale > 0 {
		err = cli.Failure(api.ExitNoAnswer, "the cluster store does not answer; see clusterctl status")
	}
	return list.Machines, err
}

func (c *addedCluster) Token(ctx context.Context, ttl time.Duration, forWorker bool) (string, error) {
	call := rpc.Of(api.CreateTokenCall)
	if forWorker {
		call = machinecalls.WorkerTokenCall
	}
	reply, err := rpc.Do(ctx, c.client, call, api.TokenRequest{TTL: ttl})
	return reply.Token, err
}

func (c *addedCluster) Run(ctx context.Context, on registry.MachineID, script string) (string, error) {
	return remote.RunScript(ctx, c.client, on, script)
}

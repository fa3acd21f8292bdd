package node

import (
	"context"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
)

// checkIdentity returns agent.ErrDuplicate when this machine is a clone of one that runs. It
// is asked before gossip and the etcd member begin: both would speak in the original's name.
func (d *daemon) checkIdentity(ctx context.Context) error {
	others := d.otherGates()
	if len(others) == 0 || len(d.EtcdEndpoints) > 0 {
		return nil // the agent finds it out
	}
	d.server.SetOrdinary(!d.hasMember(d.id))
	defer d.server.SetOrdinary(false)
	conn, err := etcd.Dial(others, d.credentials.ClientTLS(pki.Control))
	if err != nil {
		return err
	}
	defer conn.Close()
	silence := recordMax
	if d.id.moved { // most clones have moved; a machine that only lost power has not
		silence = 2 * d.MachineLease
	}
	store := etcd.NewStore(conn, d.id.KeyPrefix)
	return agent.CheckIdentity(ctx, agent.Config{
		Store: store, ID: d.id.Machine, Incarnation: d.bootID, RunDir: d.RunDir, LeaseTTL: d.MachineLease, LeaseLeft: store.LeaseLeft,
	}, silence)
}

// stayClone is all that clusterd does on a clone. It doesn't take over when the original is
// gone: that may be a reboot.
func (d *daemon) stayClone(ctx context.Context, why error) {
	const fix = "to make it a machine of its own: " + api.OwnIdentity + "; if the other one is off for good: systemctl restart clusterd"
	d.log.Error("this machine is a clone, and stays out of the cluster; "+fix, "error", why)
	notify(d.log, "STATUS=a clone: "+why.Error()+"; "+fix)
	d.awaitJoin(ctx)
}

// isCopy says whether the identity in a data directory is another machine's.
func isCopy(dataDir string) bool {
	id, err := ReadIdentity(dataDir)
	if err != nil {
		return false
	}
	own, err := machine.ID("")
	return err == nil && own != id.Machine
}

package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
)

// lookForIdentityEach is how often a machine that was removed looks whether it has joined again.
const lookForIdentityEach = time.Second

// stayOut is all that clusterd does on a machine that was removed: it says so, and
// ends once the machine has joined again, for systemd to start it again.
func (d *daemon) stayOut(ctx context.Context) {
	d.log.Warn("this machine was removed from the cluster; to bring it back: clusterctl token create on a control machine, then clusterd join TOKEN here")
	notify(d.log, "STATUS=removed from the cluster; join it again: clusterd join TOKEN")
	if !d.joinedAgain() {
		d.dropControlKeys()
	}
	d.awaitJoin(ctx)
}

// awaitJoin returns once clusterd join has given this machine another certificate.
func (d *daemon) awaitJoin(ctx context.Context) {
	tick := time.NewTicker(lookForIdentityEach)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if d.joinedAgain() {
			d.log.Info("this machine has joined again: clusterd starts over")
			return
		}
	}
}

// dropControlKeys deletes what only a control machine needs: with it anybody could make
// certificates for the cluster.
func (d *daemon) dropControlKeys() {
	for _, key := range []string{pki.CAKey, pki.PeerCAKey, pki.PeerKey} {
		if err := d.pki.Remove(key); err != nil {
			d.log.Warn("key of the former cluster not deleted", "error", err)
		}
	}
}

// joinedAgain says whether this machine has a different certificate from the one
// that is refused. It may have got it before clusterd began to stay out.
func (d *daemon) joinedAgain() bool {
	now, err := d.pki.Machine()
	if err != nil || now.Certificate().Equal(d.credentials.Certificate()) {
		return false
	}
	_, err = ReadIdentity(d.DataDir) // which is written last
	return err == nil
}

// wasRemoved says whether control machines refuse this one because it was removed
// from its cluster. It is false unless they say so.
func wasRemoved(ctx context.Context, dataDir string) bool {
	id, err := ReadIdentity(dataDir)
	if err != nil || len(id.Gates) == 0 {
		return false
	}
	credentials, err := PkiDir(dataDir).Machine()
	if err != nil {
		return false
	}
	_, err = id.ask(ctx, id.Gates, credentials, registry.Single(registry.MachineKey(id.Machine)))
	return errors.Is(err, registry.ErrRemoved)
}

// ask reads records over the gates of others.
func (id *Identity) ask(ctx context.Context, gates []string, credentials *pki.Credentials, r registry.Range) (registry.Snapshot, error) {
	conn, err := etcd.Dial(gates, credentials.ClientTLS(pki.Control))
	if err != nil {
		return registry.Snapshot{}, err
	}
	defer conn.Close()
	return etcd.NewStore(conn, id.KeyPrefix).Range(ctx, r)
}

// forget deletes what a removed machine has of its cluster, above all its keys.
// Only etcd's data is kept.
func forget(dataDir string) error {
	_, err := putAside(etcdDir(dataDir))
	if errors.Is(err, os.ErrNotExist) {
		err = nil // it was not a control machine
	}
	err = errors.Join(err, os.RemoveAll(PkiDir(dataDir).Path), os.RemoveAll(IdentityPath(dataDir)))
	if err != nil {
		return fmt.Errorf("forget this machine's former cluster: %w", err)
	}
	return nil
}

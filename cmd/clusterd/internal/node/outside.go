package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// outside is the role of a control machine over an etcd cluster that others run.
// It joins the control machines by itself: a machine that holds that etcd's
// credentials could write any record anyway.
func (d *daemon) outside(ctx context.Context) error {
	if d.id.IsWorker() {
		return errors.New("this machine is a worker, and never a control machine; remove Control=, EtcdEndpoints= and etcd's credentials from it")
	}
	notifySystemd(d.log, "STATUS=control machine over an external etcd; waiting for it")
	conn, err := d.dialOutside(ctx)
	if err != nil || ctx.Err() != nil {
		return err
	}
	defer conn.Close()
	if err := d.becomeControl(ctx, etcd.NewStore(conn, d.id.KeyPrefix)); err != nil || ctx.Err() != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	return d.newController(conn, nil, cancel).run(ctx)
}

// dialOutside logs in to the outside etcd, which may not be there yet. Only
// what waiting doesn't fix is an error.
func (d *daemon) dialOutside(ctx context.Context) (*etcd.Connection, error) {
	access, err := d.EtcdAccess(time.Now())
	if err != nil {
		return nil, err
	}
	logged := ""
	for ctx.Err() == nil {
		conn, err := etcd.DialAs(d.EtcdEndpoints, access)
		switch {
		case err == nil:
			return conn, nil
		case errors.Is(err, registry.ErrRefused):
			return nil, fmt.Errorf("%w; check EtcdUser= and EtcdPasswordFile=", err)
		case err.Error() != logged:
			logged = err.Error()
			d.log.Warn("external etcd not reached yet", "error", err)
		}
		backoff.Sleep(ctx, time.Second)
	}
	return nil, nil
}

// etcdUser names the setting that says who this machine is to an outside etcd.
func etcdUser(c config.Config) string {
	if c.EtcdUser == "" {
		return "the user that EtcdCert=" + c.EtcdCert + " names"
	}
	return "EtcdUser=" + c.EtcdUser
}

// becomeControl records this machine as a control machine and, unless it made the
// cluster, gets the authorities' keys from another one. It tries until it has them
// or ctx ends. For a machine that was removed it returns ErrRemoved.
func (d *daemon) becomeControl(ctx context.Context, store registry.Store) error {
	record := registry.Encode(&registry.Member{
		Promoted: true,
		Api:      d.id.HostPort(d.APIPort), Gate: d.id.HostPort(d.GatePort), Gossip: d.id.HostPort(d.GossipPort),
	})
	logged := ""
	for ctx.Err() == nil {
		err := d.beginCluster(ctx, store)
		if err == nil {
			err = d.checkRegistryOwner(ctx, store)
		}
		if err == nil {
			_, err = store.Commit(ctx, []registry.Precondition{{Key: registry.RemovedKey(d.id.Machine)}},
				[]registry.Op{{Key: registry.MemberKey(d.id.Machine), Value: record}})
		}
		switch {
		case errors.Is(err, errOtherCluster):
			return err
		case errors.Is(err, registry.ErrPrecondition):
			err = registry.ErrRemoved
		case errors.Is(err, registry.ErrRefused):
			err = fmt.Errorf("write under KeyPrefix=%s as %s: %w", d.id.KeyPrefix, etcdUser(d.Config), err)
		}
		if err == nil && !d.id.PKI.Has(pki.CAKey) {
			err = d.certificates.Promote(ctx)
		}
		if err == nil || errors.Is(err, registry.ErrRefused) {
			return err
		}
		if err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			d.log.Warn("not a control machine yet", "error", err)
		}
		backoff.Sleep(ctx, time.Second)
	}
	return nil
}

var errOtherCluster = errors.New("the records there belong to another cluster")

// beginCluster writes the record without which nobody acts, once, on the machine that
// made the cluster.
func (d *daemon) beginCluster(ctx context.Context, store registry.Store) error {
	if !d.id.Bootstrap {
		return nil
	}
	record := registry.Encode(&registry.Cluster{
		Version: 1, Id: d.id.Cluster, Epoch: 1, MembersWanted: uint32(d.id.Members), CreatedUnixMs: time.Now().UnixMilli(),
	})
	_, err := store.Commit(ctx, []registry.Precondition{{Key: registry.ClusterKey}}, []registry.Op{{Key: registry.ClusterKey, Value: record}})
	switch {
	case err == nil:
		d.log.Info("cluster initialized", "cluster", d.id.Cluster, "prefix", d.id.KeyPrefix)
	case errors.Is(err, registry.ErrPrecondition): // begun before a restart, or by another cluster
		err = d.checkRegistryOwner(ctx, store)
	}
	if err == nil {
		d.markBegun()
	}
	return err
}

// markBegun forgets that this machine made the cluster: if its registry is emptied
// one day, it must not be begun again.
func (d *daemon) markBegun() {
	err := d.id.Update(func(id *identity.Identity) bool {
		id.Bootstrap = false
		return true
	})
	if err != nil {
		d.log.Warn("initialization of the cluster not saved", "error", err)
	}
}

// checkRegistryOwner makes sure that the records are this cluster's, if there are any.
func (d *daemon) checkRegistryOwner(ctx context.Context, store registry.Store) error {
	found, err := store.Range(ctx, registry.Single(registry.ClusterKey))
	if err != nil || len(found.Records) == 0 {
		return err
	}
	cluster, err := registry.Decode[registry.Cluster](found.Records[0])
	if err != nil || cluster.Id == d.id.Cluster {
		return nil // agent and engine say what is wrong with one that can't be read
	}
	remedy := "correct EtcdEndpoints="
	if d.id.Bootstrap { // otherwise the place of the records is already settled
		remedy += " or KeyPrefix="
	}
	return fmt.Errorf("KeyPrefix=%s: %w: %s, and this machine belongs to %s; %s", d.id.KeyPrefix, errOtherCluster, cluster.Id, d.id.Cluster, remedy)
}

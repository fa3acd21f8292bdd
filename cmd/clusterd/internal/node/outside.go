package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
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
	cluster := clusterRecord{id: d.id, store: store, log: d.log}
	logged := ""
	for ctx.Err() == nil {
		err := cluster.create(ctx)
		if err == nil {
			err = cluster.checkOwner(ctx)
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

package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/smallfile"
)

// outside is the role of a control machine over an etcd cluster that others run.
// It joins the control machines by itself: a machine that holds that etcd's
// credentials could write any record anyway.
func (d *daemon) outside(ctx context.Context) error {
	notify(d.log, "STATUS=control machine over an outside etcd; waiting for it")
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
	return d.newController(conn, cancel).run(ctx)
}

// dialOutside logs in to the outside etcd, which may not be there yet. Only
// what waiting doesn't fix is an error.
func (d *daemon) dialOutside(ctx context.Context) (*etcd.Connection, error) {
	access, err := d.etcdAccess(time.Now())
	if err != nil {
		return nil, err
	}
	told := ""
	for ctx.Err() == nil {
		conn, err := etcd.DialAs(d.EtcdEndpoints, access)
		switch {
		case err == nil:
			return conn, nil
		case errors.Is(err, registry.ErrRefused):
			return nil, fmt.Errorf("%w; check EtcdUser= and EtcdPasswordFile=", err)
		case err.Error() != told:
			told = err.Error()
			d.log.Warn("outside etcd not reached yet", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return nil, nil
}

// etcdAccess reads the files that the configuration names for an outside etcd.
func (c Config) etcdAccess(now time.Time) (etcd.Access, error) {
	access := etcd.Access{TLS: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}, User: c.EtcdUser}
	ca, err := smallfile.Read(c.EtcdCA)
	if err != nil {
		return access, fmt.Errorf("read EtcdCA=: %w", err)
	}
	if !access.TLS.RootCAs.AppendCertsFromPEM(ca) {
		return access, fmt.Errorf("read EtcdCA=: %s holds no certificate in PEM form", c.EtcdCA)
	}
	if c.EtcdCert != "" {
		own, err := c.etcdKeyPair()
		if err != nil {
			return access, fmt.Errorf("read EtcdCert= and EtcdKey=: %w", err)
		}
		if end := own.Leaf.NotAfter; now.After(end) {
			return access, fmt.Errorf("read EtcdCert=: %s expired on %s; have a new one issued", c.EtcdCert, end.UTC().Format(time.DateTime))
		}
		access.TLS.GetClientCertificate = c.etcdCertificate(&own)
	}
	if c.EtcdUser == "" {
		return access, nil
	}
	file, err := os.Stat(c.EtcdPassword)
	if err != nil {
		return access, fmt.Errorf("read EtcdPasswordFile=: %w", err)
	}
	if file.Mode().Perm()&0o077 != 0 {
		return access, fmt.Errorf("read EtcdPasswordFile=: others may read %s (mode %04o); chmod 0600 it", c.EtcdPassword, file.Mode().Perm())
	}
	password, err := smallfile.Read(c.EtcdPassword)
	if err != nil {
		return access, fmt.Errorf("read EtcdPasswordFile=: %w", err)
	}
	if access.Password = strings.TrimRight(string(password), "\r\n"); access.Password == "" {
		return access, fmt.Errorf("read EtcdPasswordFile=: %s is empty", c.EtcdPassword)
	}
	return access, nil
}

func (c Config) etcdKeyPair() (tls.Certificate, error) {
	cert, err := smallfile.Read(c.EtcdCert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := smallfile.Read(c.EtcdKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// etcdCertificate reads the certificate again for each connection, since it may have
// been renewed. While that can't be read, as between two writes, the last one is
// used.
func (c Config) etcdCertificate(own *tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	var last atomic.Pointer[tls.Certificate]
	last.Store(own)
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if now, err := c.etcdKeyPair(); err == nil {
			last.Store(&now)
		}
		return last.Load(), nil
	}
}

// etcdUser names the setting that says who this machine is to an outside etcd.
func (c Config) etcdUser() string {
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
		Api:      HostPort(d.id.Address, d.APIPort), Gate: HostPort(d.id.Address, d.GatePort), Gossip: HostPort(d.id.Address, d.GossipPort),
	})
	told := ""
	for ctx.Err() == nil {
		err := d.beginCluster(ctx, store)
		if err == nil {
			err = d.ownRegistry(ctx, store)
		}
		if err == nil {
			_, err = store.Commit(ctx, []registry.Guard{{Key: registry.RemovedKey(d.id.Machine)}},
				[]registry.Op{{Key: registry.MemberKey(d.id.Machine), Value: record}})
		}
		switch {
		case errors.Is(err, errForeign):
			return err
		case errors.Is(err, registry.ErrGuard):
			err = registry.ErrRemoved
		case errors.Is(err, registry.ErrRefused):
			err = fmt.Errorf("write under KeyPrefix=%s as %s: %w", d.id.KeyPrefix, d.etcdUser(), err)
		}
		if err == nil && !d.pki.Has(pki.CAKey) {
			err = d.fetchControlCredentials(ctx)
		}
		if err == nil || errors.Is(err, registry.ErrRefused) {
			return err
		}
		if err.Error() != told && ctx.Err() == nil {
			told = err.Error()
			d.log.Warn("not a control machine yet", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return nil
}

var errForeign = errors.New("the records there are another cluster's")

// beginCluster writes the record without which nobody acts, once, on the machine that
// made the cluster.
func (d *daemon) beginCluster(ctx context.Context, store registry.Store) error {
	if !d.id.Bootstrap {
		return nil
	}
	record := registry.Encode(&registry.Cluster{
		Version: 1, Id: d.id.Cluster, Epoch: 1, MembersWanted: uint32(d.id.Members), CreatedUnixMs: time.Now().UnixMilli(),
	})
	_, err := store.Commit(ctx, []registry.Guard{{Key: registry.ClusterKey}}, []registry.Op{{Key: registry.ClusterKey, Value: record}})
	switch {
	case err == nil:
		d.log.Info("cluster begun", "cluster", d.id.Cluster, "prefix", d.id.KeyPrefix)
	case errors.Is(err, registry.ErrGuard): // begun before a restart, or by another cluster
		err = d.ownRegistry(ctx, store)
	}
	if err == nil {
		d.begun()
	}
	return err
}

// begun forgets that this machine made the cluster: if its registry is emptied
// one day, it must not be begun again.
func (d *daemon) begun() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.id.Bootstrap = false
	if err := WriteIdentity(d.DataDir, d.id); err != nil {
		d.log.Warn("begin of the cluster not kept", "error", err)
	}
}

// ownRegistry makes sure that the records are this cluster's, if there are any.
func (d *daemon) ownRegistry(ctx context.Context, store registry.Store) error {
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
	return fmt.Errorf("KeyPrefix=%s: %w: %s, and this machine is of %s; %s", d.id.KeyPrefix, errForeign, cluster.Id, d.id.Cluster, remedy)
}

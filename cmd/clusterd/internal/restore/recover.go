package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/migrate"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/version"
)

var errLearner = errors.New("this machine was still becoming a control machine (an etcd learner), so it can't continue alone; nothing is changed; " +
	"do it on another control machine, or restore a backup: clusterd restore FILE")

// recoverable says who this machine is, if it can go on alone.
func recoverable(ctx context.Context, c config.Config) (*identity.Identity, error) {
	id, err := identity.ReadStopped(c)
	if err != nil {
		return nil, err
	}
	switch {
	case len(c.EtcdEndpoints) > 0:
		return nil, errors.New("the cluster store is in an external etcd; its administrators have to recover it")
	case !etcd.Initialised(c.EtcdDir()) && !hasOnlyCopy(c), !identity.PKI(c.DataDir).Has(pki.CAKey):
		return nil, errors.New("this machine is not a control machine, so it has no cluster store; run this on a control machine, or restore a backup: clusterd restore FILE")
	}
	if err := version.Check(version.Current, id.MinVersion); err != nil {
		return nil, err
	}
	// A log that can't be read is left to etcd, which repairs some and names what is wrong with others.
	if voter, err := etcd.IsVoter(c.EtcdDir()); err == nil && !voter {
		return nil, errLearner
	}
	// Its address may differ from the one by which the others knew it.
	return id, id.SettleAddress(ctx, c, slog.New(slog.DiscardHandler))
}

// Recover makes this machine the only control machine, with the data that it has. It calls confirm
// before it changes anything.
func Recover(ctx context.Context, c config.Config, stdout io.Writer, confirm func() error) error {
	id, err := recoverable(ctx, c)
	if err != nil {
		return err
	}
	takeOver := recoverMember
	if hasOnlyCopy(c) {
		takeOver = recoverCopy
	}
	if err := takeOver(ctx, c, id, stdout, confirm); err != nil {
		return err
	}
	if err := identity.Write(c.DataDir, id); err != nil {
		return err
	}
	fmt.Fprintf(stdout, `this machine continues as the only control machine
  start it:             systemctl start clusterd
  other machines:       find it by themselves; nothing is to be done there
    unless all addresses have changed: clusterd find %s
  machines that are lost, if nothing moves:  clusterctl machine confirm-dead NAME
  volumes that they held, with a standby:    clusterctl volume promote NAME
`, id.Address)
	return nil
}

func recoverMember(ctx context.Context, c config.Config, id *identity.Identity, stdout io.Writer, confirm func() error) error {
	fmt.Fprintf(stdout, `This machine, %s at %s, becomes the only control machine of cluster %s.
Do it on one machine only, and not while most of the others can come back by themselves.
`, id.Machine.Short(), id.Address, id.Cluster)
	if err := confirm(); err != nil {
		return err
	}
	return continueAlone(ctx, member.EtcdConfig(c, id), id)
}

// continueAlone makes a voter the only member, in a new epoch, which it sets in id.
func continueAlone(ctx context.Context, etcdConfig etcd.MemberConfig, id *identity.Identity) error {
	etcdConfig.Alone = true
	return withMember(ctx, etcdConfig, id.KeyPrefix, func(store *etcd.Store) (err error) {
		found, err := store.Range(ctx, registry.Single(registry.MinVersionKey))
		if err != nil {
			return err
		}
		id.MinVersion = 0 // a copy of the registry may end before the rise that its machine has seen
		for _, rec := range found.Records {
			id.MinVersion = version.ParseMinVersion(rec.Value)
		}
		id.Epoch, err = raiseEpoch(ctx, store, id.Machine)
		return err
	})
}

// raiseEpoch makes the registry a later one than the other control machines have, and
// takes them out of it. Machines count as alive once they say so again: lost ones would
// be given units until their leases end.
func raiseEpoch(ctx context.Context, store registry.Store, own registry.MachineID) (uint64, error) {
	found, err := store.Range(ctx, registry.Prefix(registry.ClusterPrefix))
	if err != nil {
		return 0, err
	}
	ops := []registry.Op{{Delete: registry.Single(registry.LeaderKey)}, {Delete: registry.Prefix(registry.AlivePrefix)}}
	var cluster *registry.Cluster
	for _, rec := range found.Records {
		switch {
		case rec.Key == registry.ClusterKey:
			if cluster, err = registry.Decode[registry.Cluster](rec); err != nil {
				return 0, err
			}
		case rec.Key == registry.LearnerKey, strings.HasPrefix(rec.Key, registry.MembersPrefix) && rec.Key != registry.MemberKey(own):
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	if cluster == nil {
		return 0, errors.New("the cluster store here has no record of the cluster; use a backup: clusterd restore FILE")
	}
	settings, err := store.Range(ctx, registry.Prefix(registry.SettingsPrefix))
	if err != nil {
		return 0, err
	}
	for _, rec := range settings.Records {
		if strings.HasSuffix(rec.Key, "/reboot") { // no machine reboots while others are lost
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	machines, err := store.Range(ctx, registry.Prefix(registry.MachinesPrefix))
	if err != nil {
		return 0, err
	}
	cluster.Epoch = registry.NextEpoch(cluster.Epoch, time.Now())
	cluster.BackupRevision = 0
	cluster.SubnetProofs = migrate.KeepSubnetProofs(machines.Records)
	ops = append(ops, registry.Op{Key: registry.ClusterKey, Value: registry.Encode(cluster)})
	return cluster.Epoch, commitAll(ctx, store, ops)
}

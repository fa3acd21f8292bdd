package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
)

// clusterRecord writes and checks the record that says to which cluster a cluster store belongs.
type clusterRecord struct {
	id    *identity.Store
	store registry.Store
	log   *slog.Logger
}

var errOtherCluster = errors.New("the records there belong to another cluster")

// create writes the record without which nobody acts, once, on the machine that
// made the cluster.
func (r clusterRecord) create(ctx context.Context) error {
	if !r.id.Bootstrap {
		return nil
	}
	record := registry.Encode(&registry.Cluster{
		Version: 1, Id: r.id.Cluster, Epoch: 1, MembersWanted: uint32(r.id.Members), CreatedUnixMs: time.Now().UnixMilli(),
	})
	_, err := r.store.Commit(ctx, []registry.Precondition{{Key: registry.ClusterKey}},
		[]registry.Op{{Key: registry.ClusterKey, Value: record}})
	switch {
	case err == nil:
		r.log.Info("cluster initialized", "cluster", r.id.Cluster, "prefix", r.id.KeyPrefix)
	case errors.Is(err, registry.ErrPrecondition): // begun before a restart, or by another cluster
		err = r.checkOwner(ctx)
	}
	if err == nil {
		r.markBegun()
	}
	return err
}

// markBegun forgets that this machine made the cluster: if its registry is emptied
// one day, it must not be begun again.
func (r clusterRecord) markBegun() {
	err := r.id.Update(func(id *identity.Identity) bool {
		id.Bootstrap = false
		return true
	})
	if err != nil {
		r.log.Warn("initialization of the cluster not saved", "error", err)
	}
}

// checkOwner makes sure that the records are this cluster's, if there are any.
func (r clusterRecord) checkOwner(ctx context.Context) error {
	found, err := r.store.Range(ctx, registry.Single(registry.ClusterKey))
	if err != nil || len(found.Records) == 0 {
		return err
	}
	cluster, err := registry.Decode[registry.Cluster](found.Records[0])
	if err != nil || cluster.Id == r.id.Cluster {
		return nil // agent and engine say what is wrong with one that can't be read
	}
	remedy := "correct EtcdEndpoints="
	if r.id.Bootstrap { // otherwise the place of the records is already settled
		remedy += " or KeyPrefix="
	}
	return fmt.Errorf("KeyPrefix=%s: %w: %s, and this machine belongs to %s; %s", r.id.KeyPrefix, errOtherCluster, cluster.Id, r.id.Cluster, remedy)
}

package registry

import (
	"errors"
	"fmt"
)

// Reasons for which [Identity.Check] freezes a program, and which callers tell apart.
var (
	ErrNoCluster    = errors.New("the cluster store has no cluster record; restore it from a backup")
	ErrOtherCluster = errors.New("point it at its own cluster store, or join it again")
)

// Identity is the cluster that a machine belongs to, and the latest epoch that it has seen
// of its registry. The zero value accepts any cluster record.
type Identity struct {
	ID    string
	Epoch uint64
}

// Check returns the identity after an event of [ClusterKey]. An error says why the engine
// and the agent must change nothing: the record is missing or unreadable, or the registry
// is another cluster's, or older than the one that was seen. The identity then stays as it is.
func (seen Identity) Check(e Event) (Identity, error) {
	if e.Deleted {
		return seen, ErrNoCluster
	}
	c, err := Decode[Cluster](e.Record)
	switch {
	case err != nil: // garbage, or a newer clusterd's
		return seen, err
	case seen.ID != "" && c.Id != seen.ID:
		return seen, fmt.Errorf("the cluster store belongs to cluster %s, this machine belongs to %s; %w", c.Id, seen.ID, ErrOtherCluster)
	case c.Epoch < seen.Epoch:
		return seen, fmt.Errorf("the cluster store is at epoch %d, this machine has seen %d; to continue with this older cluster store, "+
			"run clusterd recover on a control machine; with an external etcd, restore a backup: clusterd restore FILE", c.Epoch, seen.Epoch)
	}
	return Identity{c.Id, c.Epoch}, nil
}

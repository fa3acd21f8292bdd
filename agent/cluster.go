package agent

import (
	"encoding/json"
	"errors"
	"os"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// clusterCheck compares the registry's cluster record with the one this
// machine has seen, so that nothing is done for another cluster or from a
// backup that is older than what runs.
type clusterCheck struct {
	path     string
	id       string // empty: the first one seen
	epoch    uint64
	backup   registry.Origin // the latest that a unit in this epoch's backup can have had; 0: not known
	frozen   string
	restored func() // called before a later epoch is remembered
	foreign  bool   // the registry is another cluster's: nothing may be written there
}

func openClusterCheck(path, id string) clusterCheck {
	c := clusterCheck{path: path, id: id, frozen: "no cluster record was read yet"}
	var seen struct {
		ID    string
		Epoch uint64
	}
	if b, err := os.ReadFile(path); err == nil && json.Unmarshal(b, &seen) == nil && (id == "" || id == seen.ID) {
		c.id, c.epoch = seen.ID, seen.Epoch
	}
	return c
}

func (c *clusterCheck) apply(e registry.Event) {
	now, err := registry.Identity{ID: c.id, Epoch: c.epoch}.Check(e)
	c.frozen, c.foreign = "", errors.Is(err, registry.ErrOtherCluster)
	switch {
	case err == nil:
		c.remember(now.ID, now.Epoch)
		record, _ := registry.Decode[registry.Cluster](e.Record) // Check has read it
		c.backup = registry.Origin(record.GetBackupRevision())
	case errors.Is(err, registry.ErrNoCluster) && c.epoch == 0:
		c.frozen = "the cluster is being made"
	default:
		c.frozen = err.Error()
	}
}

// remember keeps what was seen for the next clusterd. A failure here is not a
// reason to stop working.
func (c *clusterCheck) remember(id string, epoch uint64) {
	if c.id == id && c.epoch == epoch && epoch != 0 {
		return
	}
	if c.id == id && epoch > max(c.epoch, 1) && c.restored != nil { // without a file, it was the first
		c.restored()
	}
	c.id, c.epoch = id, epoch
	b, err := json.Marshal(map[string]any{"ID": id, "Epoch": epoch})
	if err == nil {
		_ = atomicfile.Write(c.path, b, 0o644)
	}
}

// since is a revision as a number that also rises when the registry is restored, and its
// revisions begin at an earlier one again.
func (c *clusterCheck) since(r registry.Revision) uint64 {
	return (max(c.epoch, 1)-1)<<32 + uint64(r)
}

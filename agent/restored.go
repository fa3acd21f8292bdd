package agent

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// reconcileRestored corrects the ledger where a unit's generations can't be compared with those of
// a restored registry. A later version than the backup's stays if it runs, but not if it never started.
func (a *Agent) reconcileRestored(u unit.Name, m *managed, want Desired) error {
	e, _ := a.ledger.get(u)
	if !e.Outlived || want.Target != registry.Target_LAUNCHED {
		return nil
	}
	startFailed := m.state.Active == "failed" && (e.Reason != "" || e.Begun > e.Done)
	if startFailed && m.hash != want.File { // the rollout that would take it back was lost
		return a.ledger.reopen(u)
	}
	// A unit that was destroyed and submitted again since the backup has counted from 1 again.
	laterUnit := a.cluster.backup.Precedes(e.Origin)
	fromBackup := want.Generation < registry.NextGeneration(0, &registry.Cluster{Epoch: a.cluster.epoch})
	inService := m.state.Active == "active" || e.Again != ""
	if !laterUnit || !fromBackup || !inService {
		return nil
	}
	e.Done, e.Restarted = max(e.Done, want.Generation), want.Restart
	return a.ledger.put(e)
}

package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// restores has a restore of a volume in a phase. Its units are stopped, which is what a join waits for.
func (w *groupWorld) restores(volume string, phase registry.OperationPhase) {
	w.stopped = true
	w.put(registry.OperationKey("op-1"), &registry.Operation{Id: "op-1", Epoch: 1, Kind: registry.OperationKind_OPERATION_RESTORE, Phase: phase,
		Parts: []*registry.OperationPart{{Volumes: []string{volume}, Machine: "m1"}}})
}

// The staged copy would lack the restore, and the other dataset could not undo it.
func TestDataGroupMergesAfterAnOperation(t *testing.T) {
	w := unmerged(t, "m1", "m2")
	w.becomes("[base] on m1 joining[wal]; [wal] on m1")
	for _, phase := range []registry.OperationPhase{registry.OperationPhase_OPERATION_STOP, registry.OperationPhase_OPERATION_UNDO} {
		w.restores("wal", phase)
		w.becomes("[base] on m1; [wal] on m1")
	}
	w.restores("wal", registry.OperationPhase_OPERATION_START)
	w.becomes("[base wal] on m1")
}

func TestDataGroupSplitsAfterAnOperation(t *testing.T) {
	w := newGroupWorld(t, groupDB+groupSide)
	w.becomes("[base logs] on m1")
	w.restores("logs", registry.OperationPhase_OPERATION_ACT)
	w.say("unit side.service launched g2 Volume=logs Copies=2")
	w.becomes("[base logs] on m1")
	w.commit(registry.Op{Delete: registry.Single(registry.OperationKey("op-1"))})
	w.becomes("[base] on m1; [logs] on m1")
}

func TestDataGroupMergesBesideAnOperationOnOtherVolumes(t *testing.T) {
	w := unmerged(t, "m1", "m2")
	w.restores("other", registry.OperationPhase_OPERATION_ACT)
	w.becomes("[base wal] on m1")
}

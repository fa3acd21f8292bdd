package volumecmd

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// A repeated machine add --restore must not undo the writes since the first one has restored a volume.
func TestRestoreMissingNeverReplacesDataThatIsBack(t *testing.T) {
	backups := []volumecalls.Backup{{Volume: "rows", Of: "rows"}}
	parts := []volumecalls.Part{{Volumes: []string{"rows"}, Backups: backups}}
	done := volumecalls.Operation{ID: "op-1", Phase: volumecalls.PhaseDone, Launched: true, Parts: parts}
	running := volumecalls.Operation{ID: "op-1", Phase: volumecalls.PhaseAct, Parts: parts}
	for _, tt := range []struct {
		name       string
		operations []volumecalls.Operation
		want       string
	}{
		{"the restore is still running", []volumecalls.Operation{running}, "nothing"},
		{"it has just ended", []volumecalls.Operation{done}, "nothing"},
		{"only the report says that the volume is empty", nil, "a restore of an empty volume"},
	} {
		c := newControl(t)
		answer(c, volumecalls.ListOperationsCall, func(string, api.None) volumecalls.OperationList {
			return volumecalls.OperationList{Operations: tt.operations}
		})
		answer(c, volumecalls.GetOperationCall, func(string, api.None) volumecalls.Operation { return done })
		staleReports := 2
		answer(c, rpc.Of(api.DataProblemsCall), func(string, api.None) api.DataProblems {
			staleReports--
			return api.DataProblems{Backups: []api.BackupStatus{{Volume: "rows", Held: staleReports >= 0}}}
		})
		answer(c, volumecalls.PlanRestoreCall, func(string, volumecalls.RestoreQuery) volumecalls.RestorePlan {
			return volumecalls.RestorePlan{Applications: []volumecalls.Application{{Name: "--set shop", Backups: backups}}}
		})
		begun := "nothing"
		answer(c, volumecalls.BeginOperationCall, func(_ string, in volumecalls.OperationRequest) volumecalls.Operation {
			begun = "a restore of an empty volume"
			if in.Backup.Replace {
				begun = "a restore that replaces data"
			}
			return done
		})
		if err := RestoreMissing(t.Context(), c.program, c.client); err != nil || begun != tt.want {
			t.Errorf("%s: it begins %s, want %s; error: %v", tt.name, begun, tt.want, err)
		}
	}
}

package volumecmd

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
)

// A repeated machine add --restore must not undo the writes since the first one has restored a volume.
func TestRestoreMissingNeverReplacesDataThatIsBack(t *testing.T) {
	backups := []volumeop.Backup{{Volume: "rows", Of: "rows"}}
	parts := []volumeop.Part{{Volumes: []string{"rows"}, Backups: backups}}
	done := volumeop.Operation{ID: "op-1", Phase: volumeop.Done, Launched: true, Parts: parts}
	running := volumeop.Operation{ID: "op-1", Phase: volumeop.Act, Parts: parts}
	for _, tt := range []struct {
		name       string
		operations []volumeop.Operation
		want       string
	}{
		{"the restore is still running", []volumeop.Operation{running}, "nothing"},
		{"it has just ended", []volumeop.Operation{done}, "nothing"},
		{"only the report says that the volume is empty", nil, "a restore of an empty volume"},
	} {
		c := newControl(t)
		answer(c, volumeop.ListCall, func(string, api.None) volumeop.List { return volumeop.List{Operations: tt.operations} })
		answer(c, volumeop.GetCall, func(string, api.None) volumeop.Operation { return done })
		staleReports := 2
		answer(c, rpc.Of(api.DataProblemsCall), func(string, api.None) api.DataProblems {
			staleReports--
			return api.DataProblems{Backups: []api.BackupStatus{{Volume: "rows", Held: staleReports >= 0}}}
		})
		answer(c, volumeop.PlanRestoreCall, func(string, volumeop.RestoreQuery) volumeop.RestorePlan {
			return volumeop.RestorePlan{Applications: []volumeop.Application{{Name: "--set shop", Backups: backups}}}
		})
		begun := "nothing"
		answer(c, volumeop.BeginCall, func(_ string, in volumeop.Request) volumeop.Operation {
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

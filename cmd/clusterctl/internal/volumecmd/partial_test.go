package volumecmd

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
	"github.com/clusterd/clusterd/unit"
)

func TestRestoreWarnsOfAUnitsOtherVolumes(t *testing.T) {
	const at = " --at 20260504T100211.000Z-manual"
	for args, want := range map[string]string{
		"rows" + at:           "wal",
		"wal media" + at:      "rows",
		"rows wal" + at:       "",
		"media" + at:          "",
		"rows --from-backup":  "wal",
		"media --from-backup": "",
	} {
		c, together := newControl(t), &api.Replication{Dataset: "rows"}
		c.has([]api.Volume{
			{Name: "media", Units: []unit.Name{"web.service"}, Replication: together},
			{Name: "cache", Units: []unit.Name{"db.service"}},
			{Name: "rows", Units: []unit.Name{"db.service"}, Replication: together},
			{Name: "wal", Units: []unit.Name{"wal-volume.service", "db.service"}, Replication: together},
		})
		answer(c, volumeop.BeginCall, func(string, volumeop.Request) volumeop.Operation { return volumeop.Operation{Phase: volumeop.Done} })
		cmd := newVolumeRestore(c.program)
		cmd.SetArgs(strings.Fields(args))
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatalf("%s: %v", args, err)
		}
		_, got, _ := strings.Cut(c.printed.String(), "leaves out ")
		if got, _, _ = strings.Cut(got, ", which"); got != want {
			t.Errorf("%s: warns of %q, want %q; it prints:\n%s", args, got, want, &c.printed)
		}
	}
}

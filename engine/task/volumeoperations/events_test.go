package volumeoperations

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/operation"
)

func TestResultIsAnEvent(t *testing.T) {
	backup := &registry.PartBackup{Volume: "rows", Of: "rows", Id: "0123456789", UnixMs: 1000}
	for want, o := range map[string]*registry.Operation{
		`unit=db.service reason="restore of volume rows by ann is done, from backup 01234567 of rows (1970-01-01 00:00:01 UTC)"`: {Users: []string{"db.service"}},
		`unit="" reason="restore of volume rows by ann failed: no room"`:                                                         {Failure: "no room"},
	} {
		o.Kind, o.Who = operation.RestoreBackup, "ann"
		o.Parts = []*registry.OperationPart{{Volumes: []string{"rows"}, Backups: []*registry.PartBackup{backup}}}
		var log strings.Builder
		logEvents(slog.New(slog.NewTextHandler(&log, nil)), nil, o)
		if !strings.HasSuffix(log.String(), want+" event=volume\n") {
			t.Errorf("got %swant %s", &log, want)
		}
	}
}

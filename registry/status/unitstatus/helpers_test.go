package unitstatus

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/statustest"
)

// snapshotOf returns a snapshot of a cluster store that has some records.
func snapshotOf(t *testing.T, records ...registry.Op) *status.Snapshot {
	t.Helper()
	return status.New(statustest.View(t, records...), status.NewFiles(), status.Health{}, time.Now())
}

package status

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/statustest"
)

// snapshotOf returns a snapshot of a cluster store that has some records.
func snapshotOf(t *testing.T, records ...registry.Op) *Snapshot {
	t.Helper()
	return New(statustest.View(t, records...), NewFiles(), Health{}, time.Now())
}

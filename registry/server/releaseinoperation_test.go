package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// The release would pass the stopped unit untried, or stop it again after the operation has started it.
func TestReleaseReplacesNoUnitOfAnOperation(t *testing.T) {
	r := newRig(t)
	r.has("db.service", "running", withPgdata)
	r.put(registry.OperationKey("op-1"), &registry.Operation{Id: "op-1", Kind: registry.OperationKind_OPERATION_RESTORE, Stop: []string{"db.service"},
		Parts: []*registry.OperationPart{{Volumes: []string{"pgdata"}}}})
	if err := r.beginRelease(r.client, releaseOf("db.service", withPgdata+"Exec=true\n")); !strings.Contains(fmt.Sprint(err), "volume cancel pgdata") {
		t.Errorf("a new text: %v", err)
	}
	must(t, r.beginRelease(r.client, releaseOf("db.service", withPgdata)))
}

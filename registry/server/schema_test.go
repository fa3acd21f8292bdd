package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// TestNewerSchema: a cluster that a newer clusterd wrote is shown, and not
// changed by this one.
func TestNewerSchema(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "inactive", "web.service")
	r.put(registry.ClusterKey, &registry.Cluster{Version: registry.RecordVersion + 1, Id: testCluster, Epoch: 1})
	must(t, r.cache.Fresh(r.ctx))
	_, err := r.submit(web, "launched", "other.service")
	p := api.ProblemOf(err)
	if p.Status != http.StatusConflict || !golden.Equal(t, p.Message, "pin:newer-record cluster/id 2 1") {
		t.Errorf("submit: got %d, %v", p.Status, err)
	}
	if got := r.list(); !strings.Contains(got, "web.service") || strings.Contains(got, "other.service") {
		t.Errorf("the list is %q", got)
	}
	r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster, Epoch: 1})
	must(t, r.cache.Fresh(r.ctx))
	r.mustSubmit(web, "launched", "other.service")
}

package access

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/functional/testutil/seal/decoy"
)

func TestHostIsLeftAlone(t *testing.T) {
	needs.Built(t, filepath.Join(cluster.Bin, "clusterctl"), "build")
	decoy.Rerun(t, "^TestClientWithoutALabKnowsNoCluster$")
}

// TestClientWithoutALabKnowsNoCluster only lists contexts, so that it calls no cluster even if
// the seal is broken.
func TestClientWithoutALabKnowsNoCluster(t *testing.T) {
	program := needs.Built(t, filepath.Join(cluster.Bin, "clusterctl"), "build")
	out, err := exec.CommandContext(t.Context(), program, "context").CombinedOutput()
	if err != nil || strings.Count(string(out), "://") != 1 || !strings.Contains(string(out), "unix:///proc/") {
		t.Errorf("want one endpoint, which leads nowhere; got %v:\n%s", err, out)
	}
}

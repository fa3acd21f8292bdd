package workflow

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal"
)

// TestMain seals the tests, because a client reads the host's clusterctl.conf.
func TestMain(m *testing.M) {
	seal.Process()
	m.Run()
}

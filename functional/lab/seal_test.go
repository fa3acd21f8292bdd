package lab

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal"
)

// TestMain seals the tests, because they run clusterctl on the host.
func TestMain(m *testing.M) {
	seal.Clients(m)
}

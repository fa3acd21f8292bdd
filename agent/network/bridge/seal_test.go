package bridge

import (
	"testing"

	hostseal "github.com/clusterd/clusterd/functional/testutil/seal"
)

// TestMain seals the tests, because bridges read and write the name server's files in /run/clusterd.
func TestMain(m *testing.M) {
	hostseal.Process()
	m.Run()
}

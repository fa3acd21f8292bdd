package healthd

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal"
)

// TestMain seals the tests, because they run nsrun, which calls the host's sockets.
func TestMain(m *testing.M) {
	seal.Process()
	m.Run()
}

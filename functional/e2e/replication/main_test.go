//test:lab its tests boot machines
package replication

import (
	"os"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

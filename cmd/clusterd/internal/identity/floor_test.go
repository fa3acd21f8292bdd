package identity

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/registry/feature"
)

// The rows with feature.Current also check the number that is written in the script.
func TestPackageReadsTheSavedFloor(t *testing.T) {
	for _, row := range []struct {
		role, args string
		floor      feature.Number
		isRefused  bool
	}{
		{"control", "replaced-by 0.4.0", 0, false},
		{"control", "replaced-by 0.4.0+20270101.abc", 5, true},
		{"control", "replaced-by 0.5.0", 5, false},
		{"control", "replaced-by 0.10.0", 5, false},
		{"control", "replaced-by 1.0.0", 5, false},
		{"ordinary", "replaced-by 0.4.0", 5, false},
		{"copy", "replaced-by 0.4.0", 5, false},
		{"control", "upgrade 0.4.0", feature.Current, false},
		{"control", "install", feature.Current + 1, true},
		{"control", "2", feature.Current + 1, true}, // rpm
		{"control", "abort-upgrade 0.9.0", feature.Current + 1, false},
	} {
		c := newRenewer(t, time.Now())
		must(t, c.Self.KeepFloor(row.floor))
		switch row.role {
		case "ordinary":
			c.DropControlKeys()
		case "copy":
			must(t, os.Mkdir(config.Config{DataDir: c.Self.DataDir}.CopyDir(), 0o700))
		}
		script := exec.Command("../../../package/floor.sh", strings.Fields(row.args)...)
		script.Env = append(os.Environ(), "CLUSTERD_DATA_DIR="+c.Self.DataDir)
		said, err := script.CombinedOutput()
		if (err != nil) != row.isRefused || strings.Contains(string(said), "need "+row.floor.String()) != row.isRefused {
			t.Errorf("%+v: got %v: %s", row, err, said)
		}
	}
}

package seal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/seal"
	"github.com/clusterd/clusterd/functional/testutil/seal/decoy"
)

func TestMain(m *testing.M) {
	seal.Process()
	m.Run()
}

func TestSealHoldsForEachUser(t *testing.T) {
	for name, uid := range map[string]uint32{"root": 0, "an ordinary user": 54321} {
		t.Run(name, func(t *testing.T) { decoy.RerunAs(t, uid, "^TestNothingOfTheHostIsVisible$") })
	}
}

func TestNothingOfTheHostIsVisible(t *testing.T) {
	config, err := os.UserConfigDir()
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{
		"/run/clusterd*", "/run/nsrun", "/etc/clusterd", "/etc/nsrun", "/var/lib/clusterd", "/var/lib/nsrun", config,
	} {
		if found, err := filepath.Glob(dir + "/*"); err != nil || len(found) > 0 {
			t.Errorf("%s has %v, %v", dir, found, err)
		}
	}
	for _, name := range []string{"clusterd", "clusterctl", "nsrun", "nsrun-image"} {
		if path, err := exec.LookPath(name); err == nil {
			t.Errorf("%s can be run", path)
		}
	}
	for _, name := range []string{
		"CLUSTERCTL_ENDPOINT", "CLUSTERCTL_CONTEXT", "CLUSTERD_LAB", "FLEETCTL_ENDPOINT", "NSRUN_DIR",
	} {
		if value := os.Getenv(name); value != "" {
			t.Errorf("%s is %s", name, value)
		}
	}
}

package agent

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNsrunStandsInOnlyWithoutPodmanAndItsData(t *testing.T) {
	for has, want := range map[string]bool{
		"var/lib/containers/storage/volumes":            true,
		"var/lib/containers/storage/volumes/data/_data": false,
		"usr/local/bin/podman":                          false,
	} {
		root := t.TempDir()
		must(t, os.MkdirAll(filepath.Join(root, has), 0o755))
		if got := lacksPodman(root); got != want {
			t.Errorf("with /%s: got %v", has, got)
		}
	}
}

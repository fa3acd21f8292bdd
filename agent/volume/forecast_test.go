package volume

import (
	"fmt"
	"os"
	"testing"
	"testing/fstest"
)

func TestDockersVolumesAreFoundOnTheDisk(t *testing.T) {
	for config, want := range map[string]string{
		`{}`:                    "map[db:/var/lib/docker/volumes/db/_data]",
		`{"data-root": "/big"}`: "map[html:/big/volumes/html/_data]",
	} {
		root := t.TempDir()
		err := os.CopyFS(root, fstest.MapFS{
			"etc/docker/daemon.json":               {Data: []byte(config)},
			"var/lib/docker/volumes/db/_data/rows": {},
			"var/lib/docker/volumes/html/_data":    {Mode: os.ModeDir},
			"big/volumes/html/_data/index":         {},
		})
		got := fmt.Sprint(dockerVolumes(root, []string{"db", "html", "new", "../volumes/db"}))
		if err != nil || got != want {
			t.Errorf("%s: got %s, %v", config, got, err)
		}
	}
}

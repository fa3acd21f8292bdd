package volume

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// Forecast answers [volumecalls.LocalForecastCall].
func (s *Store) Forecast(names []string) volumecalls.DiskForecast {
	out := volumecalls.DiskForecast{Docker: dockerVolumes("/", names)}
	if room, err := pool.Forecast(s.dir.Volumes().PoolDir(), s.PoolDisk, s.dir.Path("volumes"), s.SharedDisk); err == nil {
		out.FreeSpace = &room
	}
	return out
}

// dockerVolumes returns the directories of those volumes of docker that have files. It reads the
// disk below root, since a user who moves in has often stopped docker, and a call would start it.
func dockerVolumes(root string, names []string) map[string]string {
	var config struct {
		DataRoot string `json:"data-root"`
	}
	places := []string{"/var/snap/docker/common/var-lib-docker", "/var/lib/docker"}
	text, _ := os.ReadFile(filepath.Join(root, "etc/docker/daemon.json")) // most machines have none
	if json.Unmarshal(text, &config) == nil && config.DataRoot != "" {
		places = []string{config.DataRoot}
	}
	found := map[string]string{}
	for _, place := range places {
		for _, name := range names {
			dir := filepath.Join(place, "volumes", name, "_data")
			if store.ValidName(name) && hasEntries(filepath.Join(root, dir)) {
				found[name] = dir
			}
		}
	}
	return found
}

func hasEntries(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = f.Readdirnames(1)
	return err == nil
}

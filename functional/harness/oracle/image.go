package oracle

import (
	"archive/tar"
	"bytes"
	"io"
	"runtime"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

const (
	registry   = "registry.lab:5000/"
	plainImage = registry + "probe:plain"
	// databaseImage has a user, a health check and a VOLUME.
	databaseImage = registry + "probe:database"
	imageVolume   = "/seeded"
)

// images returns the images of some projects, by repository and tag.
func images(program []byte, projects []*Project) (map[string]v1.Image, error) {
	layer, err := imageLayer(program)
	if err != nil {
		return nil, err
	}
	plain := v1.Config{Entrypoint: []string{"/probe"}, Cmd: []string{"serve"}, Env: []string{"PATH=/bin", "OF_IMAGE=yes"}}
	plain.ExposedPorts = map[string]struct{}{"80/tcp": {}} // for a route without a port
	database := plain
	database.User, database.Volumes = "app", map[string]struct{}{imageVolume: {}}
	database.Healthcheck = &v1.HealthConfig{Test: []string{"CMD", "/probe", "ok"}, Interval: 2 * time.Second}
	configs := map[string]v1.Config{databaseImage: database}
	for _, p := range projects {
		for _, s := range p.services() {
			configs[p.image(s)] = plain
		}
	}
	all := map[string]v1.Image{}
	for name, config := range configs {
		base, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: config, RootFS: v1.RootFS{Type: "layers"}})
		if err != nil {
			return nil, err
		}
		if all[strings.TrimPrefix(name, registry)], err = mutate.AppendLayers(base, layer); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func imageLayer(program []byte) (v1.Layer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range []struct {
		name    string
		mode    int64
		owner   int
		content string
	}{
		{"/probe", 0o755, 0, string(program)},
		{"/etc/", 0o755, 0, ""},
		{"/etc/passwd", 0o644, 0, "root:x:0:0::/root:\napp:x:1000:1000::/home/app:\nnode:x:1001:1001::/:\nwww-data:x:33:33::/:\npostgres:x:70:70::/:\nnobody:x:65534:65534::/:\n"},
		{"/etc/group", 0o644, 0, "root:x:0:\naudio:x:29:\nwww-data:x:33:\nvideo:x:44:app\napp:x:1000:\n"},
		{"/tmp/", 0o1777, 0, ""},
		{containerview.Layer + "/", 0o1777, 0, ""},
		{imageVolume + "/", 0o750, 1000, ""},
		{imageVolume + "/first", 0o640, 1000, "of the image"},
	} {
		if err := w.WriteHeader(&tar.Header{Name: f.name[1:], Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.content))}); err != nil {
			return nil, err
		}
		if _, err := io.WriteString(w, f.content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }, tarball.WithCompressedCaching)
}

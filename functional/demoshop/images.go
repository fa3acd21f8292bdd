package demoshop

import (
	"archive/tar"
	"bytes"
	"context"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
	"github.com/clusterd/clusterd/functional/lab"
)

//go:embed rootfs
var rootfs embed.FS

// pushImages puts postgres, and shop:1 to shop:versions, into the lab's image registry. All have
// the same layers: Debian's PostgreSQL and PHP, and the directory rootfs.
func pushImages(ctx context.Context, l *lab.Lab, versions int) error {
	archive, err := os.CreateTemp("", "demoshop-*.tar")
	if err != nil {
		return err
	}
	defer os.Remove(archive.Name())
	defer archive.Close()
	if err := popularimages.DefaultCache().Write(ctx, popularimages.PGShop(), archive); err != nil {
		return err
	}
	base, err := tarball.ImageFromPath(archive.Name(), nil)
	if err != nil {
		return err
	}
	if base, err = withRootfs(base); err != nil {
		return err
	}
	const path = "PATH=/usr/local/bin:/usr/bin:/bin"
	configs := map[string]v1.Config{"postgres:latest": {
		Cmd: []string{"sh", "-e", "/start-postgres.sh"}, Env: []string{path, "PGDATA=/var/lib/postgresql/data"}, StopSignal: "SIGINT",
	}}
	for version := 1; version <= versions; version++ {
		configs[fmt.Sprint("shop:", version)] = v1.Config{
			Cmd:          []string{"php", "-q", "-S", "0.0.0.0:8080", "/app/index.php"},
			Env:          []string{path, "PHP_INI_SCAN_DIR=/etc/php", fmt.Sprint("VERSION=", version)},
			ExposedPorts: map[string]struct{}{"8080/tcp": {}}, StopSignal: "SIGINT",
		}
	}
	for name, config := range configs {
		image, err := mutate.Config(base, config)
		if err != nil {
			return err
		}
		if err := l.Push(ctx, map[string]v1.Image{"library/" + name: image}); err != nil {
			return err
		}
	}
	return nil
}

func withRootfs(base v1.Image) (v1.Image, error) {
	files, err := fs.Sub(rootfs, "rootfs")
	if err != nil {
		return nil, err
	}
	var content bytes.Buffer
	archive := tar.NewWriter(&content)
	if err := archive.AddFS(files); err != nil {
		return nil, err
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil })
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

package apps

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
)

// Image builds the stand-in for a reference such as prom/prometheus:2, from the directory
// prometheus-2 in recipes. The directory conda has the layers that make app-layers builds.
func Image(ctx context.Context, recipes, conda, reference string) (v1.Image, error) {
	name := strings.Replace(path.Base(reference), ":", "-", 1)
	recipe := os.DirFS(filepath.Join(recipes, name))
	layers, err := packageLayers(ctx, recipe, name, conda)
	if err != nil {
		return nil, fmt.Errorf("build %s: %w", reference, err)
	}
	entry, err := entryLayer(recipe)
	if err != nil {
		return nil, fmt.Errorf("build %s: %w", reference, err)
	}
	base, err := configured(recipe)
	if err != nil {
		return nil, fmt.Errorf("build %s: config.json: %w", reference, err)
	}
	return mutate.AppendLayers(base, slices.Concat(layers, entry)...)
}

func packageLayers(ctx context.Context, recipe fs.FS, name, conda string) (layers []v1.Layer, err error) {
	steps, err := fs.ReadFile(recipe, "install.sh")
	if err != nil {
		return nil, err
	}
	files, err := popularimages.DefaultCache().Layers(ctx, popularimages.Recipe{Name: name, Steps: string(steps)})
	if err != nil {
		return nil, err
	}
	if _, err := fs.Stat(recipe, "conda"); err == nil {
		files = append(files, filepath.Join(conda, name+".tar"))
	}
	for _, file := range files {
		layer, err := slimLayer(file)
		if err != nil {
			return nil, err
		}
		layers = append(layers, layer)
	}
	return layers, nil
}

// entryLayer keeps the entry script, if there is one, apart from the packages, which take long to install.
func entryLayer(recipe fs.FS) ([]v1.Layer, error) {
	script, err := fs.ReadFile(recipe, "entry.sh")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	header := tar.Header{Name: "usr/local/bin/docker-entrypoint.sh", Mode: 0o755, Size: int64(len(script))}
	if err := archive.WriteHeader(&header); err != nil {
		return nil, err
	}
	if _, err := archive.Write(script); err != nil {
		return nil, err
	}
	err = archive.Close()
	return []v1.Layer{static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer)}, err
}

// configured returns an image with the recipe's configuration, and without layers.
func configured(recipe fs.FS) (v1.Image, error) {
	text, err := fs.ReadFile(recipe, "config.json")
	if err != nil {
		return nil, err
	}
	file := v1.ConfigFile{Architecture: runtime.GOARCH, OS: "linux", RootFS: v1.RootFS{Type: "layers"}}
	if err := json.Unmarshal(text, &file.Config); err != nil {
		return nil, err
	}
	file.Config.Env = append(file.Config.Env, popularimages.Path)
	return mutate.ConfigFile(empty.Image, &file)
}

// Version is a later release of an image. Its containers have its name in the variable VERSION.
type Version struct {
	Name string
	// Before is a shell command that runs before the image's entry point.
	Before string
}

// Of returns this version of an image.
func (v Version) Of(image v1.Image) (v1.Image, error) {
	file, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config := file.Config.DeepCopy()
	config.Env = append(config.Env, "VERSION="+v.Name)
	if v.Before != "" {
		config.Entrypoint = slices.Concat([]string{"sh", "-c", v.Before + "\n" + `exec "$@"`, "sh"}, config.Entrypoint)
	}
	return mutate.Config(image, *config)
}

package popularimages

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

//go:embed build.sh
var script string

// Path is the variable that every image has.
const Path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Recipe says how an image is made.
type Recipe struct {
	// Name is the image's repository; its tag is latest.
	Name string
	// Steps are shell commands that root runs in Debian to make the image. Besides
	// Debian's own there are "packages NAME…" and "entry USER DIR [COMMAND]".
	Steps string
	// Only is the directory that becomes the whole image. Empty: all is in it.
	Only string
	// Config is what the image says of itself. PATH is added.
	Config v1.Config
}

// Cache is a directory that keeps layers by a hash of how they are made. Several
// programs can use one at once.
type Cache string

// DefaultCache is the one that tests share.
func DefaultCache() Cache {
	return Cache(cmp.Or(os.Getenv("CLUSTERD_IMAGES"), "/var/cache/clusterd-images"))
}

// Write makes what is missing of an image and writes the image, as an archive
// that docker load and nsrun load take.
func (c Cache) Write(ctx context.Context, r Recipe, w io.Writer) error {
	layers, err := c.layers(ctx, r)
	if err != nil {
		return fmt.Errorf("make image %s: %w", r.Name, err)
	}
	config := v1.ConfigFile{Architecture: runtime.GOARCH, OS: "linux", Config: r.Config, RootFS: v1.RootFS{Type: "layers"}}
	config.Config.Env = append([]string{Path}, r.Config.Env...)
	archive := tar.NewWriter(w)
	var names []string
	for _, dir := range layers {
		digest, err := os.ReadFile(filepath.Join(dir, "digest"))
		if err != nil {
			return err
		}
		id := v1.Hash{Algorithm: "sha256", Hex: strings.TrimSpace(string(digest))}
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, id)
		names = append(names, id.Hex+".tar")
		if err := addLayer(archive, id.Hex+".tar", filepath.Join(dir, "layer.tar")); err != nil {
			return err
		}
	}
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	configName := fmt.Sprintf("%x.json", sha256.Sum256(text))
	if err := add(archive, configName, bytes.NewReader(text), int64(len(text))); err != nil {
		return err
	}
	text, err = json.Marshal([]map[string]any{{"Config": configName, "RepoTags": []string{r.Name + ":latest"}, "Layers": names}})
	if err != nil {
		return err
	}
	if err := add(archive, "manifest.json", bytes.NewReader(text), int64(len(text))); err != nil {
		return err
	}
	return archive.Close()
}

func addLayer(archive *tar.Writer, name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return add(archive, name, f, st.Size())
}

func add(archive *tar.Writer, name string, from io.Reader, bytes int64) error {
	if err := archive.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: bytes}); err != nil {
		return err
	}
	_, err := io.Copy(archive, from)
	return err
}

// Layers makes what is missing of an image, and returns the files of its layers, the lowest first.
func (c Cache) Layers(ctx context.Context, r Recipe) ([]string, error) {
	dirs, err := c.layers(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("make image %s: %w", r.Name, err)
	}
	var files []string
	for _, dir := range dirs {
		files = append(files, filepath.Join(dir, "layer.tar"))
	}
	return files, nil
}

// layers returns the directories of an image's layers, the lowest first.
func (c Cache) layers(ctx context.Context, r Recipe) ([]string, error) {
	system, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return nil, err
	}
	base, err := c.layer(ctx, "debian", string(system)) // not read: another release is another base
	if err != nil {
		return nil, err
	}
	top, err := c.layer(ctx, r.Name, r.Steps, base, r.Only)
	if err != nil || r.Only != "" {
		return []string{top}, err
	}
	return []string{base, top}, nil
}

// layer returns the directory of a layer, which build.sh makes when it isn't
// there. One is made at a time: they share apt's lists, and a disk.
func (c Cache) layer(ctx context.Context, name, steps string, args ...string) (string, error) {
	sum := sha256.Sum256([]byte(strings.Join(append(args, steps, script), "\x00")))
	dir := filepath.Join(string(c), fmt.Sprintf("%s-%x", name, sum[:6]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(string(c), 0o755); err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "flock", append([]string{"--no-fork", filepath.Join(string(c), "lock"),
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", script, "build.sh", dir}, args...)...)
	cmd.Stdin = strings.NewReader(steps)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out[max(0, len(out)-2000):])
	}
	return dir, nil
}

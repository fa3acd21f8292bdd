package oracle

import (
	"context"
	_ "embed"
	"fmt"
	"path"
	"path/filepath"

	"github.com/rogpeppe/go-internal/txtar"
)

//go:embed testdata/projects.txtar
var ownFiles []byte

// Own unpacks our own projects into an empty directory.
func Own(ctx context.Context, dir string) (projects []*Project, err error) {
	archive := txtar.Parse(ownFiles)
	if err := txtar.Write(archive, dir); err != nil {
		return nil, err
	}
	for _, f := range archive.Files {
		if name, file := path.Dir(f.Name), path.Base(f.Name); file == "compose.yaml" {
			p, err := Load(ctx, name, filepath.Join(dir, name), file)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
			projects = append(projects, p)
		}
	}
	return projects, nil
}

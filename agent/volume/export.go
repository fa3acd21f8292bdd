package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/filetree"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit/run"
)

// Export writes a volume to w as an ordinary tar archive. Containers may run with the volume
// meanwhile. After an error the archive lacks its end marker, so Import refuses it.
func (s *Store) Export(ctx context.Context, name string, w io.Writer) error {
	if err := s.hasData(name); err != nil {
		return err
	}
	return exportDir(ctx, s.dir.VolumeDir(name), w)
}

// ExportSnapshot is Export for a volume in a snapshot of its dataset.
func (s *Store) ExportSnapshot(ctx context.Context, name, dataset, snapshot string, w io.Writer) error {
	path, isName := history.Path(snapshot)
	if !isName || !run.IsName(dataset) {
		return fmt.Errorf("%q of %q is not the name of a snapshot", snapshot, dataset)
	}
	dir := s.dir.Path("pool", dataset, path, name)
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() { // a link from another machine could lead anywhere
		return fmt.Errorf("it has no snapshot %s with volume %s; see clusterctl volume snapshots %[2]s", snapshot, name)
	}
	return exportDir(ctx, dir, w)
}

func exportDir(ctx context.Context, dir string, w io.Writer) error {
	before, err := os.Stat(dir)
	if err != nil {
		return err
	}
	p := filetree.NewPacker(w)
	if err := filetree.WalkLive(ctx, dir, func(e filetree.Entry) error { return addLive(ctx, p, e) }); err != nil {
		return err
	}
	// The walk passes over files that vanish, even if all of them do.
	if after, err := os.Stat(dir); err != nil || !os.SameFile(before, after) {
		return errors.New("the volume was removed or replaced during the export; try again")
	}
	return p.Close()
}

// Export is Store's.
func (o Outside) Export(ctx context.Context, name string, w io.Writer) error {
	return o.run(ctx, "export", name, request{}, w)
}

// ExportSnapshot is Store's.
func (o Outside) ExportSnapshot(ctx context.Context, name, dataset, snapshot string, w io.Writer) error {
	return o.run(ctx, "export-snapshot", name, request{Dataset: dataset, Snapshot: snapshot}, w)
}

// addLive adds a file that a container may change or remove at any time.
func addLive(ctx context.Context, p *filetree.Packer, e filetree.Entry) error {
	if e.Kind() == unix.S_IFSOCK { // tar has no type for it
		return nil
	}
	attributes, err := e.Attributes()
	if err != nil {
		return ignore(err, fs.ErrNotExist)
	}
	h, err := p.Header(e, attributes)
	if err == nil {
		err = p.Add(ctx, e, h, filetree.AnyChange)
	}
	if errors.Is(err, fs.ErrNotExist) {
		p.Links.Forget(e) // its next name must bring the content
		return nil
	}
	return err
}

package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit/run"
)

// Export writes a volume to w as an ordinary tar archive, which is of one instant. Containers may write
// meanwhile only to a volume in the pool. After an error the archive lacks its end marker, so Import refuses it.
func (s *Store) Export(ctx context.Context, name string, w io.Writer) error {
	if err := s.hasData(name); err != nil {
		return err
	}
	dir, isPooled := s.dir.Volumes().Pooled(name)
	if !isPooled || hasSubvolumes(dir) {
		return s.exportIdle(ctx, name, w)
	}
	hasSnapshot := false
	err := pool.WithSnapshot(filepath.Dir(dir), func(snapshot string) error {
		hasSnapshot = true
		return exportDir(ctx, filepath.Join(snapshot, filepath.Base(dir)), w)
	})
	if !hasSnapshot { // as in a full pool, from which the data must still be saved
		return s.exportIdle(ctx, name, w)
	}
	return err
}

// hasSubvolumes says that a snapshot may lack a part of a volume in the pool.
func hasSubvolumes(dir string) bool {
	nested, err := pool.Nested(filepath.Dir(dir))
	isInside := func(path string) bool { return strings.HasPrefix(path+"/", filepath.Base(dir)+"/") }
	return err != nil || slices.ContainsFunc(nested, isInside)
}

// exportIdle exports a volume's own directory. A unit may start meanwhile, as by a timer, so it also
// compares the files before and after.
func (s *Store) exportIdle(ctx context.Context, name string, w io.Writer) error {
	if err := s.checkNoWriter(name); err != nil {
		return err
	}
	dir := s.dir.Volumes().Dir(name)
	before, err := survey(ctx, dir)
	if err != nil {
		return err
	}
	return exportChecked(ctx, dir, w, func() error {
		after, err := survey(ctx, dir)
		if err == nil && after.Stamp != before.Stamp {
			err = errors.New("its files have changed during the export; " + stopAdvice)
		}
		return err
	})
}

const stopAdvice = "add --stop, which stops its units meanwhile"

func (s *Store) checkNoWriter(name string) error {
	users, err := s.users(name)
	writes := func(v store.Volume) bool { return v.Name == name && !v.ReadOnly }
	for _, c := range users {
		if c.Live != nil && !statedir.IsMounter(c) && slices.ContainsFunc(c.Volumes, writes) {
			return fmt.Errorf("%s can write to it, so the archive would not be of one instant; %s", cmp.Or(c.Unit, c.Name), stopAdvice)
		}
	}
	return err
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
	return exportChecked(ctx, dir, w, func() error { return nil })
}

// exportChecked ends the archive only if check passes after the last file.
func exportChecked(ctx context.Context, dir string, w io.Writer, check func() error) error {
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
	if err := check(); err != nil {
		return err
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

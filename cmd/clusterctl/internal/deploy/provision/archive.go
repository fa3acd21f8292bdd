package provision

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// content is what a seed has, besides the directory itself.
type content struct {
	files   int // of all types
	bytes   uint64
	sockets []string // left out: they are useless without their programs
}

// walkSeed visits the directory, and then all that the volume gets of it. Dir and Only may be symbolic
// links, as the source of a bind mount may; links below are not followed.
func walkSeed(ctx context.Context, s compose.Seed, visit func(filetree.Entry) error) error {
	root, err := filepath.EvalSymlinks(s.Dir)
	if err != nil {
		return err
	}
	return filetree.Walk(ctx, root, func(e filetree.Entry) error {
		switch {
		case slices.ContainsFunc(s.Except, func(other string) bool { return filepath.Clean(other) == e.Name }):
			return fs.SkipDir
		case e.Name == "." && e.Kind() != unix.S_IFDIR:
			return fmt.Errorf("%s is not a directory", e.Path)
		}
		if err := visit(e); err != nil || s.Only == "" {
			return err
		}
		path, err := filepath.EvalSymlinks(filepath.Join(root, s.Only))
		only := filetree.Entry{Name: s.Only, Path: path}
		if err := cmp.Or(err, only.Lstat()); err != nil {
			return err
		}
		return cmp.Or(visit(only), fs.SkipDir)
	})
}

// surveySeed measures a seed, and returns an error if a file of it can't be read.
func surveySeed(ctx context.Context, s compose.Seed) (c content, err error) {
	err = walkSeed(ctx, s, func(e filetree.Entry) error {
		if e.Kind() == unix.S_IFSOCK {
			c.sockets = append(c.sockets, e.Name)
		} else if e.Name != "." {
			c.files++
		}
		if e.Kind() != unix.S_IFREG {
			return nil
		}
		c.bytes += uint64(e.Stat.Size)
		f, err := e.Open()
		if err != nil {
			return err
		}
		return f.Close()
	})
	return c, err
}

// packSeed writes a seed as a tar archive. After an error the archive has no end marker, so that no
// machine takes it for complete.
func packSeed(ctx context.Context, s compose.Seed, w io.Writer) error {
	p := filetree.NewPacker(w)
	err := walkSeed(ctx, s, func(e filetree.Entry) error {
		if e.Kind() == unix.S_IFSOCK {
			return nil
		}
		attributes, listErr := e.Attributes()
		h, err := p.Header(e, slices.DeleteFunc(attributes, isLocalAttribute))
		if err := cmp.Or(listErr, err); err != nil {
			return filetree.WithName(e.Path, err)
		}
		return p.Add(ctx, e, h, filetree.NoChange) // the volume would keep a torn copy for good
	})
	if err != nil {
		return err
	}
	return p.Close()
}

// isLocalAttribute says that an attribute has a meaning only on this computer, as SELinux labels
// and the attributes of macOS do.
func isLocalAttribute(name string) bool {
	portable := []string{"user.", "trusted.", "system.posix_acl_", "security.capability"}
	return !slices.ContainsFunc(portable, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

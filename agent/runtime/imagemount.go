package runtime

import (
	"fmt"
	"path"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/run"
)

// ImageMount shows the files of an image in a directory of the container.
type ImageMount struct {
	Image    string   // as the user wrote it
	Layers   []string // unpacked, bottom first
	SubPath  string   // the directory of the image that is shown; empty: its root
	Target   string   // absolute
	ReadOnly bool     // otherwise there is a layer for writing, which goes with the container
	NoExec   bool
}

// Flag is how m is asked for.
func (m ImageMount) Flag() string {
	return "--mount=type=image,source=" + m.Image + ",target=" + m.Target
}

func imageName(i int) string { return fmt.Sprintf("image %d", i+1) }

func checkImageMounts(s *Spec, host Host) error {
	for _, m := range s.Images {
		if err := run.CheckTarget(m.Target); err != nil {
			return fmt.Errorf("%s: %w", m.Flag(), err)
		}
		if !host.Root {
			return fmt.Errorf("%s: needs root; bind a directory instead", m.Flag())
		}
		if n := len(lastOfEach(m.Layers)); n >= layersMax && host.LayersByPath {
			return fmt.Errorf("%s: the image has %d layers, and this kernel takes %d; build it with fewer", m.Flag(), n, layersMax-1)
		}
	}
	return nil
}

// mountImage makes an overlay of an image's layers, as for the container's root.
type mountImage struct {
	Index          int
	Mount          ImageMount
	Mapped, ByPath bool
}

func (s mountImage) String() string {
	return fmt.Sprintf("make %s: an overlay of the %d layers of %s", imageName(s.Index), len(s.Mount.Layers), s.Mount.Image)
}

func (l *launch) mountImage(step mountImage) error {
	m := step.Mount
	own, empty, err := l.dir.MakeImageLayer(l.plan.Spec.Name, step.Index)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Flag(), err)
	}
	layers := makeOverlay{Layers: lastOfEach(m.Layers), ByPath: step.ByPath, Volatile: true}
	fd, spent, err := overlay(layers, l.dir.Path(), empty, own, l.mapFor(step.Mapped), l.ids)
	l.fds[imageName(step.Index)], l.spent = fd, append(l.spent, spent...)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Flag(), err)
	}
	var attr unix.MountAttr
	if m.ReadOnly {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	if m.NoExec {
		attr.Attr_set |= unix.MOUNT_ATTR_NOEXEC
	}
	if err := unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return fmt.Errorf("%s: set attributes of the mount: %w", m.Flag(), err)
	}
	return nil
}

// selectSubPath replaces the mount of an image by a mount of one of its directories.
type selectSubPath struct {
	Index int
	Mount ImageMount
}

func (s *Spec) subPathSteps() (steps []Step) {
	for i, m := range s.Images {
		if path.Join("/", m.SubPath) != "/" {
			steps = append(steps, selectSubPath{i, m})
		}
	}
	return steps
}

func (s selectSubPath) String() string {
	return "take the directory " + s.Mount.SubPath + " of " + imageName(s.Index)
}

// As for makeEtc, the image must be mounted somewhere, and /dev will cover it. Its links are
// resolved inside the image.
func (s selectSubPath) compile(b *builder, in *inputs) {
	what := flagged(s.Mount.Flag(), s.String())
	image, dir := b.Cell(imageName(s.Index)), b.Cell("subpath")
	b.move(what, image, b.directory("mount dev on /dev", "/dev", true), "")
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	b.CallInto(dir, what, unix.SYS_OPENAT2, image, s.Mount.SubPath, pin(b, how), unix.SizeofOpenHow)
	b.CallInto(image, what, unix.SYS_OPEN_TREE, dir, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
}

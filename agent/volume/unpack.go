package volume

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// unpacker makes files of an archive, within a directory.
type unpacker struct {
	copier
	dropAttributes bool
	makesHoles     bool // of blocks of zeros, for an archive that does not list its holes
	progress       func(int64)
	room           *diskspace.Meter

	root *os.Root
	seen map[string]bool
	sums map[string][]byte
	dirs []*tar.Header // they get their times at the end, once nothing changes in them

	parent     *os.File // the directory of the last entry, which the next one usually shares
	parentName string
	last       *checksum // of the last file, which the next entry may continue
	lastName   string
}

func (u *unpacker) close() {
	u.parent.Close()
	u.root.Close()
}

// locate returns the entry with a name, with a zero stat if there is no such file yet. No
// symbolic link leads it out of the root.
func (u *unpacker) locate(name string) (e filetree.Entry, err error) {
	if dir := path.Dir(name); dir != u.parentName {
		u.parent.Close()
		u.parentName = ""
		if u.parent, err = u.root.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0); err != nil {
			return e, err
		}
		u.parentName = dir
	}
	e = filetree.Entry{Name: name, Path: filetree.PathIn(u.parent, path.Base(name))}
	err = e.Lstat()
	return e, ignore(err, fs.ErrNotExist)
}

func (u *unpacker) unpack(ctx context.Context, from *tar.Reader) error {
	for {
		h, err := from.Next()
		switch {
		case errors.Is(err, io.EOF):
			return io.ErrUnexpectedEOF
		case err != nil:
			return err
		case h.Name == sumsEntry:
			return u.compare(from)
		}
		if h.Name = path.Clean(h.Name); !filepath.IsLocal(h.Name) {
			return fmt.Errorf("%q is not a name within the volume", h.Name)
		}
		u.seen[h.Name] = true
		if err := u.make(ctx, h, from); err != nil {
			return filetree.WithName(h.Name, err)
		}
	}
}

// compare compares what was written with what was read on the other machine.
func (u *unpacker) compare(from io.Reader) error {
	sent := map[string][]byte{}
	if err := json.NewDecoder(from).Decode(&sent); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(u.sums)) {
		key := keyOf(name)
		if sum, ok := sent[key]; ok && u.seen[name] {
			if !bytes.Equal(sum, u.sums[name]) {
				return fmt.Errorf("%q differs from the original; try again", name)
			}
			delete(sent, key)
		}
	}
	if len(sent) > 0 {
		return fmt.Errorf("%d files did not arrive; try again", len(sent))
	}
	return nil
}

// make makes one file as its header says.
func (u *unpacker) make(ctx context.Context, h *tar.Header, content io.Reader) error {
	e, err := u.locate(h.Name)
	if err != nil {
		return err
	}
	if err := u.room.Create(); err != nil {
		return err
	}
	same, kept := h.PAXRecords[sameRecord] != "", h.PAXRecords[keptRecord] != ""
	switch {
	case (same || kept) && (e.Kind() != unix.S_IFREG || h.Typeflag != tar.TypeReg):
		return errors.New("the part that had arrived is gone; try again")
	case same:
		u.progress(min(e.Stat.Size, e.Stat.Blocks*512))
		return u.setMetadata(h)
	case !kept && e.Kind() != 0 && (e.Kind() != unix.S_IFDIR || h.Typeflag != tar.TypeDir):
		if err := u.root.RemoveAll(h.Name); err != nil {
			return err
		}
	}
	device := int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))
	switch h.Typeflag {
	case tar.TypeDir:
		u.dirs = append(u.dirs, h)
		return ignore(unix.Mkdir(e.Path, 0o700), fs.ErrExist)
	case tar.TypeLink:
		return u.root.Link(path.Clean(h.Linkname), h.Name)
	case tar.TypeReg:
		err = u.file(ctx, e, h, content)
	case tar.TypeSymlink:
		err = unix.Symlink(h.Linkname, e.Path)
	case tar.TypeChar:
		err = unix.Mknod(e.Path, unix.S_IFCHR, device)
	case tar.TypeBlock:
		err = unix.Mknod(e.Path, unix.S_IFBLK, device)
	case tar.TypeFifo:
		kind := uint32(unix.S_IFIFO)
		if h.PAXRecords[socketRecord] != "" {
			kind = unix.S_IFSOCK
		}
		err = unix.Mknod(e.Path, kind, 0)
	default:
		err = fmt.Errorf("a file of type %q can't be made", h.Typeflag)
	}
	if err != nil {
		return err
	}
	return u.setMetadata(h)
}

// layout reads from a header how much of a file is here already, where the entry's data
// goes, and how long the file is afterwards.
func layout(h *tar.Header) (kept int64, data []piece, size int64, err error) {
	if text, ok := h.PAXRecords[keptRecord]; ok {
		if kept, err = strconv.ParseInt(text, 10, 64); err != nil {
			return 0, nil, 0, err
		}
	}
	text, ok := h.PAXRecords[dataRecord]
	if !ok {
		return kept, []piece{{0, h.Size}}, h.Size, nil
	}
	if size, err = strconv.ParseInt(h.PAXRecords[sizeRecord], 10, 64); err == nil {
		err = json.Unmarshal([]byte(text), &data)
	}
	return kept, data, size, err
}

// file writes the content of a regular file.
func (u *unpacker) file(ctx context.Context, e filetree.Entry, h *tar.Header, content io.Reader) error {
	kept, data, size, err := layout(h)
	if err != nil {
		return err
	}
	how := os.O_RDWR | unix.O_NOFOLLOW
	if kept == 0 {
		how |= os.O_CREATE | os.O_EXCL
	}
	f, err := os.OpenFile(e.Path, how, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if u.lastName != e.Name || u.last.at != kept {
		if u.last, err = u.sumOf(ctx, counter(u.progress), f, kept); err != nil {
			return err
		}
		u.lastName = e.Name
	}
	for _, d := range data {
		var to io.Writer = io.NewOffsetWriter(f, d.at)
		if u.makesHoles {
			to = &sparseWriter{f, d.at}
		}
		if err := u.copy(ctx, io.MultiWriter(metered{u.room}, to, counter(u.progress)), content, d, u.last); err != nil {
			return err
		}
	}
	if err := u.last.skipTo(ctx, size); err != nil {
		return err
	}
	u.sums[e.Name] = u.last.sum()
	return f.Truncate(size) // it may end with a hole
}

// metered is a writer that takes the space for what the next writer gets.
type metered struct{ room *diskspace.Meter }

func (m metered) Write(p []byte) (int, error) { return len(p), m.room.Write(int64(len(p))) }

// counter is a writer that says how much came.
type counter func(int64)

func (c counter) Write(p []byte) (int, error) {
	c(int64(len(p)))
	return len(p), nil
}

// setMetadata gives a file its owner, mode, attributes and time, in an order in which none
// undoes another.
func (u *unpacker) setMetadata(h *tar.Header) error {
	e, err := u.locate(h.Name)
	if err != nil {
		return err
	}
	if err := unix.Lchown(e.Path, h.Uid, h.Gid); err != nil {
		return err
	}
	if e.Kind() != unix.S_IFLNK {
		if err := unix.Chmod(e.Path, uint32(h.Mode)); err != nil {
			return err
		}
	}
	if err := u.setAttributes(e, attributesOf(h)); err != nil {
		return err
	}
	at, err := unix.TimeToTimespec(h.ModTime)
	if err != nil {
		return err
	}
	return unix.UtimesNanoAt(unix.AT_FDCWD, e.Path, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
}

func attributesOf(h *tar.Header) map[string]string {
	attributes := map[string]string{}
	for key, value := range h.PAXRecords {
		if name, ok := strings.CutPrefix(key, filetree.AttributeRecord); ok {
			attributes[name] = value
		} else if text, ok := strings.CutPrefix(key, filetree.HexAttributeRecord); ok {
			name, _ := hex.DecodeString(text) // the kernel refuses what is left of a damaged name
			attributes[string(name)] = value
		}
	}
	return attributes
}

// setAttributes also removes the attributes that a file has inherited here, or has from an
// earlier attempt. The labels of this machine's security modules stay.
func (u *unpacker) setAttributes(e filetree.Entry, want map[string]string) error {
	has, err := e.Attributes()
	if err != nil {
		return err
	}
	for _, name := range has {
		if _, wanted := want[name]; !wanted && (strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "trusted.") || strings.HasPrefix(name, "system.posix_acl_")) {
			if err := unix.Lremovexattr(e.Path, name); err != nil {
				return fmt.Errorf("remove its attribute %q: %w", name, err)
			}
		}
	}
	for name, value := range want {
		if err := unix.Lsetxattr(e.Path, name, []byte(value), 0); err != nil && !u.dropAttributes {
			// Not wrapped: ext4 says ENOSPC of an attribute that is too large for it.
			return fmt.Errorf("its attribute %q can't be stored here: %v; %s", name, err, api.DropAttributesAdvice)
		}
	}
	return nil
}

// finish removes what is no longer in the volume, gives directories their metadata, and makes
// sure that everything is on the disk.
func (u *unpacker) finish(ctx context.Context, dir string) error {
	err := filetree.WalkLive(ctx, dir, func(e filetree.Entry) error {
		if u.seen[e.Name] {
			return nil
		}
		return u.root.RemoveAll(e.Name)
	})
	if err != nil {
		return err
	}
	return u.finishDirs(dir)
}

// finishDirs is finish without the removal.
func (u *unpacker) finishDirs(dir string) error {
	for _, h := range slices.Backward(u.dirs) {
		if err := u.setMetadata(h); err != nil {
			return filetree.WithName(h.Name, err)
		}
	}
	return atomicfile.SyncFS(dir)
}

func ignore(err error, harmless ...error) error {
	if slices.ContainsFunc(harmless, func(h error) bool { return errors.Is(err, h) }) {
		return nil
	}
	return err
}

package containerview

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Layer is a directory of the image that everybody may write to.
const Layer = "/layer"

// A probe writes the file written.PROJECT.SERVICE into a directory, and appends a comment to a file.
const (
	markPrefix = "written."
	comment    = "\n# written by "
)

// Mount is a path in the container.
type Mount struct {
	Target string
	// OfMachine says that the content is the machine's. Only what the project writes is reported,
	// and no existing file is changed.
	OfMachine bool
}

// write ignores errors: the report shows what has been written.
func (m Mount) write() {
	project, service := identity()
	info, err := os.Stat(m.Target)
	switch {
	case err != nil:
	case info.IsDir():
		_ = os.WriteFile(filepath.Join(m.Target, markPrefix+project+"."+service), nil, 0o644)
	case info.Mode().IsRegular() && !m.OfMachine:
		if f, err := os.OpenFile(m.Target, os.O_WRONLY|os.O_APPEND, 0); err == nil {
			_, _ = f.WriteString(comment + service)
			f.Close()
		}
	}
}

func (a *Answer) layer(write bool) {
	if write {
		Mount{Target: Layer}.write()
	}
	written, _ := os.ReadDir(Layer)
	a.add("layer", "written", yes(len(written) > 0))
	a.add("process", "read_only", yes(unix.Access(Layer, unix.W_OK) != nil))
}

func (a *Answer) mount(m Mount, all []Mount) {
	info, err := os.Stat(m.Target)
	if err != nil {
		a.add("content", m.Target, "missing")
		return
	}
	a.add("writable", m.Target, yes(unix.Faccessat(unix.AT_FDCWD, m.Target, unix.W_OK, unix.AT_EACCESS) == nil))
	a.file(m, m.Target, info)
	project, _ := identity()
	_ = filepath.WalkDir(m.Target, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == m.Target {
			return nil // the files of an unreadable directory are missing in the report
		}
		info, err := entry.Info()
		if err != nil {
			return nil
		}
		isInner := slices.ContainsFunc(all, func(inner Mount) bool { return inner.Target == path })
		if writer, ok := strings.CutPrefix(entry.Name(), markPrefix+project+"."); ok {
			a.Facts = append(a.Facts, Fact{Topic{"written", filepath.Dir(path), writer}, owner(info)})
		} else if !m.OfMachine && !isInner {
			a.file(m, path, info)
		}
		isDeep := m.OfMachine && strings.Count(path[len(m.Target):], "/") > 2
		if entry.IsDir() && (isInner || isDeep) {
			return fs.SkipDir
		}
		return nil
	})
}

func (a *Answer) file(m Mount, path string, info fs.FileInfo) {
	if isPublicDevice := info.Mode()&fs.ModeDevice != 0 && info.Mode().Perm() == 0o666; !isPublicDevice { // its owner decides nothing
		a.add("owner", path, owner(info))
	}
	a.add("mode", path, info.Mode().String())
	if !info.Mode().IsRegular() {
		return
	}
	text, err := os.ReadFile(path)
	parts := strings.Split(string(text), comment)
	switch content := parts[0]; {
	case err != nil:
		a.add("content", path, "unreadable")
	case m.OfMachine:
		a.add("content", path, "readable")
	case len(content) <= 40:
		a.add("content", path, fmt.Sprintf("%q", content))
	default:
		a.add("content", path, fmt.Sprintf("%d bytes, CRC %08x", len(content), crc32.ChecksumIEEE([]byte(content))))
	}
	for _, writer := range parts[1:] {
		a.Facts = append(a.Facts, Fact{Topic{"written", path, writer}, "appended"})
	}
}

func owner(info fs.FileInfo) string {
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", stat.Uid, stat.Gid)
}

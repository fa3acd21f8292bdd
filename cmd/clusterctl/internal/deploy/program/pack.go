package program

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Source opens the directory of a unit file. No link leads out of the result.
type Source func() (_ fs.FS, done func(), _ error)

// Program is a file or a directory that travels with a unit.
type Program struct {
	bundle.File
	Size Size
	// LeftOut are the files of version control and of editors in the directory.
	LeftOut []string
	// Private are the files and directories that other users may not read here, but may on the machines.
	Private []string
	// EnvFiles are the files in it that are named like .env.
	EnvFiles []string

	omitted map[string]bool
	source  Source
	entries []entry
	layer   layerSum
}

// Size is how much a unit's programs hold.
type Size struct {
	Bytes int64
	Count int
}

// entry is a member of a layer.
type entry struct {
	tar.Header
	local fs.FileInfo
}

// layerSum identifies the archive of a layer.
type layerSum struct {
	diffID image.Digest
	bytes  int64
}

// Pack reads the file or directory called name. before is the size of the unit's other programs. The
// paths in omitted don't travel. The caller sets Arch.
func Pack(source Source, name string, before Size, omitted map[string]bool) (*Program, error) {
	root, done, err := source()
	if err != nil {
		return nil, err
	}
	defer done()
	p := &Program{File: bundle.File{Path: name}, Size: before, source: source, omitted: omitted}
	for i, c := range name {
		if c == '/' {
			p.entries = append(p.entries, entry{Header: header(tar.TypeDir, name[:i]+"/", 0o755)})
		}
	}
	info, err := fs.Stat(root, name)
	if err == nil {
		err = p.add(root, name, info)
	}
	if err == nil {
		p.layer, err = p.sum(root)
	}
	if err != nil {
		return nil, explain(name, err)
	}
	p.Image = bundle.ProgramRegistry + "/" + repositoryOf(name) + "@" + image.DigestOf(p.config()).String()
	return p, nil
}

// explain turns an error of the file system into one with a fix.
func explain(name string, err error) error {
	failed, isFileError := errors.AsType[*fs.PathError](err)
	switch {
	case !isFileError:
		return err
	case errors.Is(err, fs.ErrNotExist):
		return suggest.Fix(fmt.Sprintf("./%s doesn't exist, but is to travel with the unit", name),
			"put it next to the unit file, or write the absolute path on the machine")
	case unitdir.LeadsOutside(err):
		return suggest.Fix(fmt.Sprintf("./%s is a link that leads out of the directory of the unit file", name),
			"put the file itself there")
	}
	return suggest.Fix(fmt.Sprintf("./%s can't be read: %v", failed.Path, failed.Err), "it is to travel with the unit")
}

func header(kind byte, name string, mode int64) tar.Header {
	return tar.Header{Typeflag: kind, Name: name, Mode: mode, ModTime: time.Unix(0, 0)}
}

// add lists a file, a link, or a directory with its contents.
func (p *Program) add(root fs.FS, name string, info fs.FileInfo) error {
	if err := p.count(name, info); err != nil {
		return err
	}
	p.notePrivate(name, info)
	switch mode := info.Mode(); {
	case mode.IsDir():
		return p.addDirectory(root, name)
	case mode&fs.ModeSymlink != 0:
		return p.addLink(root, name)
	case !mode.IsRegular():
		return suggest.Fix(fmt.Sprintf("./%s is not a file, a directory or a link, so it can't travel", name), "remove it")
	}
	h := header(tar.TypeReg, name, 0o444)
	h.Size = info.Size()
	if isExecutable(info) {
		h.Mode = 0o555
	}
	p.entries = append(p.entries, entry{h, info})
	return nil
}

func isExecutable(info fs.FileInfo) bool { return info.Mode()&0o111 != 0 }

// count adds an entry to the size, and refuses one that can't travel.
func (p *Program) count(name string, info fs.FileInfo) error {
	p.Size.Count++
	if info.Mode().IsRegular() {
		p.Size.Bytes += info.Size()
	}
	const useImage = "leave out what the service doesn't need, or use a container"
	switch {
	case !fs.ValidPath(name):
		return suggest.Fix(fmt.Sprintf("./%q: its name is not UTF-8", name), "rename it")
	case strings.HasPrefix(path.Base(name), ".wh."):
		return suggest.Fix(fmt.Sprintf("./%s can't travel: in an image, .wh. marks a deleted file", name), "rename it")
	case p.Size.Bytes > bundle.ProgramBytesMax:
		return suggest.Fix(fmt.Sprintf("with ./%s, the unit's programs have more than the %d GiB that may travel",
			name, bundle.ProgramBytesMax>>30), useImage)
	case p.Size.Count > bundle.ProgramCountMax:
		return suggest.Fix(fmt.Sprintf("with ./%s, the unit's programs have more than the %d files that may travel",
			name, bundle.ProgramCountMax), useImage)
	}
	return nil
}

func (p *Program) addDirectory(root fs.FS, name string) error {
	p.entries = append(p.entries, entry{Header: header(tar.TypeDir, name+"/", 0o755)})
	members, err := fs.ReadDir(root, name)
	if err != nil {
		return err
	}
	for _, m := range members {
		member := path.Join(name, m.Name())
		if unitdir.IsToolFile(m.Name()) {
			p.LeftOut = append(p.LeftOut, "./"+member)
			continue
		}
		if p.omitted[member] {
			continue
		}
		if IsEnvFile(m.Name()) && !m.IsDir() {
			p.EnvFiles = append(p.EnvFiles, "./"+member)
		}
		info, err := fs.Lstat(root, member)
		if err != nil {
			return err
		}
		if err := p.add(root, member, info); err != nil {
			return err
		}
	}
	return nil
}

// addLink keeps a link as it is, as node_modules and Python's environments need. An absolute one leads
// to a file of the machine.
func (p *Program) addLink(root fs.FS, name string) error {
	target, err := fs.ReadLink(root, name)
	if err != nil {
		return err
	}
	to := path.Join(path.Dir(name), target)
	staysInside := fs.ValidPath(to) && p.Contains(to)
	if !path.IsAbs(target) && !staysInside {
		return suggest.Fix(fmt.Sprintf("./%s is a link to %s, which is outside ./%s and doesn't travel", name, target, p.Path),
			"put the file itself there")
	}
	h := header(tar.TypeSymlink, name, 0o777)
	h.Linkname = target
	p.entries = append(p.entries, entry{Header: h})
	return nil
}

// sums has the layerSum of each listing that was read. Each instance of a template is read as a unit of
// its own, and a hundred of them must not hash a gigabyte each.
var sums sync.Map

func (p *Program) sum(root fs.FS) (layerSum, error) {
	listing := sha256.New()
	for _, e := range p.entries {
		fmt.Fprintf(listing, "%q %q %o %d %s\n", e.Name, e.Linkname, e.Mode, e.Size, identity(e.local))
	}
	key := string(listing.Sum(nil))
	if known, ok := sums.Load(key); ok {
		return known.(layerSum), nil
	}
	hash := sha256.New()
	counted := &counter{to: hash}
	if err := p.writeLayer(root, counted); err != nil {
		return layerSum{}, err
	}
	sum := layerSum{image.DigestFrom(hash.Sum(nil)), counted.bytes}
	sums.Store(key, sum)
	return sum, nil
}

type counter struct {
	to    io.Writer
	bytes int64
}

func (c *counter) Write(p []byte) (int, error) {
	c.bytes += int64(len(p))
	return c.to.Write(p)
}

func (p *Program) writeLayer(root fs.FS, w io.Writer) error {
	out := tar.NewWriter(w)
	buffer := make([]byte, 256<<10)
	for _, e := range p.entries {
		if err := out.WriteHeader(&e.Header); err != nil {
			return err
		}
		if e.Typeflag != tar.TypeReg {
			continue
		}
		if err := e.copy(root, out, buffer); err != nil {
			return err
		}
	}
	return out.Close()
}

func (e entry) copy(root fs.FS, to io.Writer, buffer []byte) error {
	f, err := root.Open(e.Name)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.CopyBuffer(to, io.LimitReader(f, e.Size), buffer); err != nil {
		return err
	}
	now, err := f.Stat()
	if err == nil && identity(now) != identity(e.local) {
		return suggest.Fix(fmt.Sprintf("./%s has changed since it was read", e.Name), "try again when its build has ended")
	}
	return err
}

// config is the image's only document. It names no architecture: placement takes care of that.
func (p *Program) config() []byte {
	return fmt.Appendf(nil, `{"os":"linux","rootfs":{"type":"layers","diff_ids":[%q]}}`, p.layer.diffID)
}

// exported is the program as an image to push.
func (p *Program) exported() archive.Exported {
	write := func(w io.Writer) error {
		root, done, err := p.source()
		if err != nil {
			return err
		}
		defer done()
		return p.writeLayer(root, w)
	}
	return archive.Exported{
		Description: parcel.Description{Digest: image.DigestOf(p.config()), Documents: [][]byte{p.config()}},
		Layers:      []parcel.Layer{{DiffID: p.layer.diffID, Bytes: p.layer.bytes, Copy: write}},
	}
}

// repositoryOf names a program's image after the letters and digits of its file.
func repositoryOf(name string) string {
	const lengthMax = 40
	word := strings.Map(func(c rune) rune {
		if strings.ContainsRune("0123456789abcdefghijklmnopqrstuvwxyz", c) {
			return c
		}
		return -1
	}, strings.ToLower(path.Base(name)))
	if word == "" {
		return "files"
	}
	return word[:min(len(word), lengthMax)]
}

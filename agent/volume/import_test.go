package volume

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry/api"
)

var replacing = api.VolumeImport{Replace: true}

// smallVolume is the volume of machines without its large hole, which an archive spells out.
func smallVolume(t *testing.T) (from, to *Store, fromDir, toDir string) {
	from, to, fromDir, toDir = machines(t)
	must(t, os.Truncate(filepath.Join(fromDir, "holes"), 1<<20))
	return from, to, fromDir, toDir
}

func exported(t *testing.T, s *Store) []byte {
	t.Helper()
	var archive bytes.Buffer
	must(t, s.Export(t.Context(), "pgdata", &archive))
	return archive.Bytes()
}

func archiveOf(t *testing.T, headers ...tar.Header) []byte {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range headers {
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
	}
	w.Close()
	return archive.Bytes()
}

func zipped(data []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write(data)
	w.Close()
	return out.Bytes()
}

func noStaging(t *testing.T, s *Store) {
	t.Helper()
	if left, _ := filepath.Glob(s.dir.Path("volumes", stagingPrefix+"*")); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestImportOfAnExportIsEqual(t *testing.T) {
	from, to, fromDir, toDir := smallVolume(t)
	archive := exported(t, from)
	must(t, to.Import(t.Context(), "pgdata", api.VolumeImport{}, bytes.NewReader(archive)))
	sameFiles(t, toDir, fromDir)
	var holes unix.Stat_t
	if must(t, unix.Stat(filepath.Join(toDir, "holes"), &holes)); holes.Blocks > 64 {
		t.Errorf("a hole takes %d blocks", holes.Blocks)
	}

	must(t, os.WriteFile(filepath.Join(toDir, "later"), nil, 0o600), os.MkdirAll(to.dir.Path("volumes", stagingPrefix+"killed", "data"), 0o700))
	if err := to.Import(t.Context(), "pgdata", api.VolumeImport{}, bytes.NewReader(archive)); !errors.Is(err, errNotEmpty) {
		t.Errorf("without Replace: %v", err)
	}
	must(t, to.Import(t.Context(), "pgdata", replacing, bytes.NewReader(zipped(archive))))
	sameFiles(t, toDir, fromDir)
	noStaging(t, to)
}

func TestGNUTarReadsAndWritesArchives(t *testing.T) {
	if version, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(version, []byte("GNU")) {
		t.Fatal("needs GNU tar; install the package tar")
	}
	from, to, fromDir, toDir := smallVolume(t)
	gnu := func(in []byte, args ...string) []byte {
		t.Helper()
		var said bytes.Buffer
		cmd := exec.Command("tar", append([]string{"--numeric-owner", "-f-"}, args...)...)
		cmd.Stdin, cmd.Stderr = bytes.NewReader(in), &said
		out, err := cmd.Output()
		if err != nil || said.Len() > 0 {
			t.Fatalf("tar %v: %v: %s", args, err, &said)
		}
		return out
	}
	unpacked := t.TempDir()
	gnu(exported(t, from), "-x", "--xattrs", "--xattrs-include=*", "-C", unpacked)
	sameFiles(t, unpacked, fromDir)
	must(t, to.Import(t.Context(), "pgdata", replacing, bytes.NewReader(gnu(nil, "-cS", "--xattrs", "--xattrs-include=*", "-C", fromDir, "."))))
	sameFiles(t, toDir, fromDir)

	// Its own format: a sparse file, a file twice, and no entry for any directory.
	must(t, os.Chown(toDir, 70, 70))
	must(t, to.Import(t.Context(), "pgdata", replacing, bytes.NewReader(gnu(nil, "-cS", "-C", fromDir, "holes", "base/1/rows", "base/1/rows"))))
	if got := look(t, toDir); !strings.HasPrefix(got, `"." 40755 70:70`) || !strings.Contains(got, " 300000 ") || !strings.Contains(got, " 1048576 ") {
		t.Errorf("the volume has\n%s", got)
	}
}

func TestBadArchiveChangesNothing(t *testing.T) {
	s, _, dir, _ := smallVolume(t)
	good, outside := exported(t, s), t.TempDir()
	must(t, os.WriteFile(filepath.Join(outside, "file"), []byte("mine"), 0o600))
	before := look(t, dir) + look(t, outside)
	changed := func(data []byte, at int, to ...byte) []byte {
		data = slices.Clone(data)
		copy(data[at:], to)
		return data
	}
	small, packed := archiveOf(t, tar.Header{Name: "a"}, tar.Header{Name: "b"}, tar.Header{Name: "c"}), zipped(good)
	link := func(to string) tar.Header { return tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: to} }
	for _, c := range []struct {
		name    string
		archive []byte
		want    string
	}{
		{"empty", nil, "incomplete"},
		{"cut within a file", good[:100_000], "incomplete"},
		{"cut between entries", small[:1024], "incomplete"},
		{"cut within the end marker", good[:len(good)-512], "incomplete"},
		{"cut gzip", packed[:len(packed)-4], "incomplete"},
		{"damaged gzip", changed(packed, len(packed)-8, ^packed[len(packed)-8]), "damaged"},
		{"damaged header", changed(small, 512, 'x'), "damaged"},
		{"zeroed headers", changed(small, 0, make([]byte, 1024)...), "damaged"},
		{"no archive", bytes.Repeat([]byte("text"), 1000), "neither tar"},
		{"parent directory", archiveOf(t, tar.Header{Name: "../../pgdata/new"}), "out of the volume"},
		{"absolute path", archiveOf(t, tar.Header{Name: outside + "/new"}), "out of the volume"},
		{"through an absolute link", archiveOf(t, link(outside), tar.Header{Name: "link/file"}), "escapes"},
		{"through a relative link", archiveOf(t, link("../../pgdata"), tar.Header{Name: "link/sub/new"}), "escapes"},
		{"hard link to the outside", archiveOf(t, tar.Header{Name: "a", Typeflag: tar.TypeLink, Linkname: "../../pgdata/linked"}), "escapes"},
		{"the root as a link", archiveOf(t, tar.Header{Name: ".", Typeflag: tar.TypeSymlink, Linkname: outside}), `"."`},
	} {
		if err := s.Import(t.Context(), "pgdata", replacing, bytes.NewReader(c.archive)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
		if after := look(t, dir) + look(t, outside); after != before {
			t.Fatalf("%s: the files are\n%s\nand were\n%s", c.name, after, before)
		}
		noStaging(t, s)
	}
}

func TestImportOnAFullDiskChangesNothing(t *testing.T) {
	from, to, _, toDir := smallVolume(t)
	onOwnDisk(t, to, "tmpfs", "size=200k")
	must(t, to.Import(t.Context(), "pgdata", replacing, bytes.NewReader(archiveOf(t, tar.Header{Name: "old"}))))
	before := look(t, toDir)
	if err := to.Import(t.Context(), "pgdata", replacing, bytes.NewReader(exported(t, from))); !errors.Is(err, unix.ENOSPC) || look(t, toDir) != before {
		t.Errorf("got %v, and\n%s", err, look(t, toDir))
	}
	noStaging(t, to)
}

// meanwhile is an empty reader that calls a function.
type meanwhile func()

func (m meanwhile) Read([]byte) (int, error) {
	m()
	return 0, io.EOF
}

func TestImportKeepsWhatAppearsMeanwhile(t *testing.T) {
	_, s, _, dir := smallVolume(t)
	archive := archiveOf(t, tar.Header{Name: "a"})
	during := func(in api.VolumeImport, do func()) error {
		return s.Import(t.Context(), "pgdata", in, io.MultiReader(meanwhile(do), bytes.NewReader(archive)))
	}
	err := during(api.VolumeImport{}, func() {
		must(t, s.Import(t.Context(), "pgdata", replacing, bytes.NewReader(archiveOf(t, tar.Header{Name: "first"}))))
	})
	if !errors.Is(err, errNotEmpty) {
		t.Errorf("with another import: %v", err)
	}
	err = during(replacing, func() {
		_, _, err := s.dir.Claim(store.Record{Name: "db", ID: store.NewID(), Volumes: []store.Volume{{Name: "pgdata"}}}, false, false)
		must(t, err)
	})
	if err == nil || !strings.Contains(err.Error(), "container db") {
		t.Errorf("with a container: %v", err)
	}
	must(t, unix.Access(filepath.Join(dir, "first"), unix.F_OK))
}

func TestExportOfAVolumeThatChanges(t *testing.T) {
	from, to, fromDir, toDir := smallVolume(t)
	var archive bytes.Buffer
	during := func(change func()) error { // the first write comes within base/1/rows
		archive.Reset()
		return from.Export(t.Context(), "pgdata", writerFunc(func(p []byte) (int, error) {
			if archive.Len() == 0 {
				change()
			}
			return archive.Write(p)
		}))
	}
	err := during(func() { must(t, os.Truncate(fromDir+"/base/1/rows", 10), os.Remove(fromDir+"/fifo")) })
	if err == nil || !strings.Contains(err.Error(), "--stop") {
		t.Errorf("with a change: %v", err)
	}
	if err := to.Import(t.Context(), "pgdata", replacing, &archive); err == nil {
		t.Errorf("the archive of two instants was imported:\n%s", look(t, toDir))
	}
	if err := during(func() { must(t, from.Remove("pgdata")) }); err == nil {
		t.Error("a volume that was removed meanwhile counts as exported")
	}
}

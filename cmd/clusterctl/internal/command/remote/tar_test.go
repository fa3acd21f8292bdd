package remote

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// TestUnpackStaysInItsPlace: the archive comes from the unit's own program, which may send
// anything.
func TestUnpackStaysInItsPlace(t *testing.T) {
	dir := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o777} }
	file := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644} }
	link := func(name, to string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to}
	}
	for _, c := range []struct {
		name    string
		archive []tar.Header
		want    string // of the error; empty: none
	}{
		{"files and links", []tar.Header{dir("data/"), dir("data/a/"), file("data/a/f"), link("data/l", "a")}, ""},
		{"another name", []tar.Header{file("profile")}, "isnt-below-what-was-asked"},
		{"above", []tar.Header{dir("data/"), file("data/../profile")}, "isnt-below-what-was-asked-2"},
		{"through a link", []tar.Header{dir("data/"), link("data/l", ".."), file("data/l/profile")}, "not-directory data/l"},
		{"through a link in its place", []tar.Header{link("data", "."), file("data/profile")}, "data-is-not-directory"},
		{"a hard link through a link", []tar.Header{dir("data/"), link("data/l", ".."),
			{Typeflag: tar.TypeLink, Name: "data/f", Linkname: "data/l/profile"}}, "not-directory-2 data/l"},
		{"a directory that becomes a link", []tar.Header{dir("data/"), dir("data/d/"), link("data/d", "../profile")}, "name-another-target"},
	} {
		t.Run(c.name, func(t *testing.T) {
			here := t.TempDir()
			profile := filepath.Join(here, "profile")
			if err := os.WriteFile(profile, []byte("mine"), 0o600); err != nil {
				t.Fatal(err)
			}
			var archive bytes.Buffer
			w := tar.NewWriter(&archive)
			for _, header := range c.archive {
				if err := w.WriteHeader(&header); err != nil {
					t.Fatal(err)
				}
			}
			w.Close()
			err := unpack(&archive, "data", filepath.Join(here, "data"), func(string) {})
			if c.want == "" && err != nil || c.want != "" && !golden.Matches(t, err, c.want) {
				t.Errorf("got error %v, want %q", err, c.want)
			}
			text, _ := os.ReadFile(profile)
			if info, err := os.Stat(profile); err != nil || string(text) != "mine" || info.Mode() != fs.FileMode(0o600) {
				t.Errorf("the file beside is %q now, %v, %v", text, info, err)
			}
		})
	}
}

// archiveOf packs headers; each regular file contains "new".
func archiveOf(t *testing.T, headers ...tar.Header) io.Reader {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, header := range headers {
		content := ""
		if header.Typeflag == tar.TypeReg {
			content, header.Size = "new", 3
		}
		err := w.WriteHeader(&header)
		if _, writeErr := io.WriteString(w, content); err != nil || writeErr != nil {
			t.Fatal(err, writeErr)
		}
	}
	w.Close()
	return &archive
}

func TestUnpackReplacesOnlyPlainFiles(t *testing.T) {
	type headers = []tar.Header
	file, dir := tar.Header{Typeflag: tar.TypeReg, Name: "x", Mode: 0o600}, tar.Header{Typeflag: tar.TypeDir, Name: "x", Mode: 0o700}
	link := func(name, to string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to}
	}
	for _, c := range []struct {
		name, as string
		archive  headers
		want     string // in the error, or else what the pipe has got and what was skipped
	}{
		{"a file onto a pipe", "pipe", headers{file}, `"new" []`},
		{"a file onto a descriptor", "/dev/fd/", headers{file}, `"new" []`},
		{"a file onto a link", "link", headers{file}, `link" is a symbolic link, which cp does not replace`},
		{"a link onto a pipe", "pipe", headers{link("x", "y")}, `pipe" is a pipe`},
		{"a link onto another", "link", headers{link("x", "y")}, `link" is a symbolic link`},
		{"a link onto the same", "link", headers{link("x", "plain")}, `"" []`},
		{"a directory onto a pipe", "pipe", headers{dir}, "file exists"},
		{"a file onto a pipe in a directory", "", headers{dir, {Typeflag: tar.TypeReg, Name: "x/pipe"}}, `pipe" is a pipe`},
		{"a device onto a file", "plain", headers{{Typeflag: tar.TypeChar, Name: "x"}}, "it is a device, which is not copied"},
		{"a device in a directory", "", headers{dir, {Typeflag: tar.TypeChar, Name: "x/plain"}}, `"" [x/plain]`},
	} {
		here := t.TempDir()
		at := func(name string) string { return filepath.Join(here, name) }
		made := errors.Join(syscall.Mkfifo(at("pipe"), 0o600), os.WriteFile(at("plain"), []byte("old"), 0o600), os.Symlink("plain", at("link")))
		pipe, err := os.OpenFile(at("pipe"), os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if made != nil || err != nil {
			t.Fatal(made, err)
		}
		as := at(c.as)
		if filepath.IsAbs(c.as) {
			as = fmt.Sprint(c.as, pipe.Fd())
		}
		var skipped []string
		err = unpack(archiveOf(t, c.archive...), "x", as, func(name string) { skipped = append(skipped, name) })
		came, _ := io.ReadAll(pipe)
		pipe.Close()
		if got := fmt.Sprintf("%v %q %v", err, came, skipped); err == nil && got != "<nil> "+c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		text, _ := os.ReadFile(at("link"))
		if info, err := os.Lstat(at("pipe")); err != nil || info.Mode()&fs.ModeNamedPipe == 0 || string(text) != "old" {
			t.Errorf("%s: something was replaced: %v, %v, %q", c.name, info, err, text)
		}
	}
}

func TestPackAFileThatGrows(t *testing.T) {
	file := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(file, make([]byte, 1<<20), 0o600); err != nil { // more than is buffered
		t.Fatal(err)
	}
	if err := pack(t.Context(), growOnWrite(file), file, "log", nil); err != nil {
		t.Error(err)
	}
}

// growOnWrite is a writer that enlarges the file of this name.
type growOnWrite string

func (file growOnWrite) Write(p []byte) (int, error) {
	return len(p), os.Truncate(string(file), 2<<20)
}

// TestPackWhatADirectoryHas: the target directory keeps its owner and mode.
func TestPackWhatADirectoryHas(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "a"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{".": "a/", "site": "site/ site/a/"} {
		var archive bytes.Buffer
		if err := pack(t.Context(), &archive, dir, name, func(string) {}); err != nil {
			t.Fatal(err)
		}
		var names []string
		for r := tar.NewReader(&archive); ; {
			header, err := r.Next()
			if err != nil {
				break
			}
			names = append(names, header.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("as %s: %s, want %s", name, got, want)
		}
	}
}

package program

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/unit/bundle"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkout makes a directory with ./app, changes it, and packs that.
func checkout(t *testing.T, change func(app string) error) (p *Program, app string, _ error) {
	dir := t.TempDir()
	app = filepath.Join(dir, "app")
	must(t, os.Mkdir(app, 0o755))
	must(t, os.WriteFile(app+"/page", []byte("one"), 0o644))
	must(t, change(app))
	source := func() (fs.FS, func(), error) { return os.DirFS(dir), func() {}, nil }
	p, err := Pack(source, "app", Size{}, nil)
	return p, app, err
}

func unchanged(string) error { return nil }

func TestWhatMakesAnotherVersion(t *testing.T) {
	first, _, err := checkout(t, unchanged)
	must(t, err)
	for _, test := range []struct {
		name    string
		change  func(app string) error
		differs bool
	}{
		{"another time", func(app string) error { return os.Chtimes(app+"/page", time.Time{}, time.Unix(1e9, 0)) }, false},
		{"another umask", func(app string) error { return os.Chmod(app+"/page", 0o660) }, false},
		{"version control", func(app string) error { return os.Mkdir(app+"/.git", 0o755) }, false},
		{"other content", func(app string) error { return os.WriteFile(app+"/page", []byte("two"), 0o644) }, true},
		{"an executable", func(app string) error { return os.Chmod(app+"/page", 0o755) }, true},
		{"another name", func(app string) error { return os.Rename(app+"/page", app+"/index") }, true},
		{"a link to the machine", func(app string) error { return os.Symlink("/usr/bin/python3", app+"/python") }, true},
	} {
		p, _, err := checkout(t, test.change)
		must(t, err)
		if differs := p.Image != first.Image; differs != test.differs {
			t.Errorf("%s: differs is %v", test.name, differs)
		}
	}
}

func TestWhatCantTravel(t *testing.T) {
	for want, change := range map[string]func(app string) error{
		"more than the 1 GiB": func(app string) error { return os.Truncate(app+"/page", bundle.ProgramBytesMax+1) },
		"outside ./app":       func(app string) error { return os.Symlink("../other", app+"/link") },
		"a deleted file":      func(app string) error { return os.Rename(app+"/page", app+"/.wh.page") },
		"doesn't exist":       os.RemoveAll,
	} {
		if _, _, err := checkout(t, change); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTheLayerIsWhatWasRead(t *testing.T) {
	p, app, err := checkout(t, unchanged)
	must(t, err)
	layer := p.exported().Layers[0]
	var sent bytes.Buffer
	must(t, layer.Copy(&sent))
	if image.DigestOf(sent.Bytes()) != layer.DiffID || int64(sent.Len()) != layer.Bytes {
		t.Errorf("%d bytes were sent, which are not the layer %v", sent.Len(), layer.DiffID)
	}
	must(t, os.WriteFile(app+"/page", []byte("rebuilt"), 0o644))
	if err := layer.Copy(io.Discard); err == nil || !strings.Contains(err.Error(), "./app/page has changed") {
		t.Errorf("after a change: %v", err)
	}
}

func TestArchitectures(t *testing.T) {
	const padding = "\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	for head, want := range map[string]string{
		"\x7fELF\x02\x01" + padding + "\xb7\x00": "arm64",
		"\x7fELF\x02\x02" + padding + "\x00\x16": "s390x",
		"\x7fELF\x02\x01" + padding + "\x08\x00": "unknown processor",
		"\x7fELF":                                "cut off",
		"#!/bin/sh\necho\r\n":                    bundle.AnyArch,
		"#!/bin/sh\r\n":                          "CR LF",
		"\xcf\xfa\xed\xfe":                       "macOS",
		"echo":                                   "neither",
	} {
		got, err := architectureIn([]byte(head))
		if got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q, %v; want %q", head, got, err, want)
		}
	}
	if runtime.GOOS != "linux" {
		return
	}
	if got, err := Architecture(os.DirFS("/proc/self"), "exe"); got != runtime.GOARCH {
		t.Errorf("this test is for %q, %v", got, err)
	}
}

package provision

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestPack(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	must(t, os.MkdirAll(in("data/cache"), 0o700), os.Chmod(in("data"), 0o750), os.Symlink("data", in("link")),
		os.WriteFile(in("data/a"), []byte("text"), 0o600), os.WriteFile(in("data/cache/x"), nil, 0o600),
		os.Link(in("data/a"), in("data/hard")), os.Symlink("a", in("data/soft")))
	for name, tt := range map[string]struct {
		seed compose.Seed
		want string
	}{
		"all but the exceptions": {compose.Seed{Dir: in("link"), Except: []string{"./cache/"}}, "./ 750; a 600 text; hard 600 a; soft 777 a"},
		"only one file":          {compose.Seed{Dir: in("data"), Only: "soft"}, "./ 750; soft 600 text"},
		"nothing is left":        {compose.Seed{Dir: in("data/cache"), Except: []string{"x"}}, "./ 700"},
	} {
		t.Run(name, func(t *testing.T) {
			var packed bytes.Buffer
			c, err := surveySeed(t.Context(), tt.seed)
			must(t, err, packSeed(t.Context(), tt.seed, &packed))
			var got []string
			for archive := tar.NewReader(&packed); ; {
				h, err := archive.Next()
				if err == io.EOF {
					break
				}
				text, unread := io.ReadAll(archive)
				if must(t, err, unread); h.Uid != os.Geteuid() || h.Uname != "" {
					t.Errorf("%s belongs to %d, %q", h.Name, h.Uid, h.Uname)
				}
				got = append(got, strings.TrimSpace(fmt.Sprintf("%s %o %s%s", h.Name, h.Mode, h.Linkname, text)))
			}
			if strings.Join(got, "; ") != tt.want || c.files != len(got)-1 {
				t.Errorf("got %q, counted as %d files; want %s", got, c.files, tt.want)
			}
		})
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestPackLeavesTheArchiveOfAChangingFileIncomplete(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "db"), bytes.Repeat([]byte("x"), 1<<20), 0o600))
	var packed bytes.Buffer
	err := packSeed(t.Context(), compose.Seed{Dir: dir}, writerFunc(func(p []byte) (int, error) {
		must(t, os.Truncate(filepath.Join(dir, "db"), 2<<20))
		return packed.Write(p)
	}))
	if ended := bytes.HasSuffix(packed.Bytes(), make([]byte, 1024)); err == nil || ended {
		t.Errorf("got %v; the archive has an end marker: %v", err, ended)
	}
}

func TestPackKeepsAttributes(t *testing.T) {
	dir := t.TempDir()
	var packed bytes.Buffer
	must(t, unix.Setxattr(dir, "user.colour", []byte("red"), 0), packSeed(t.Context(), compose.Seed{Dir: dir}, &packed))
	h, err := tar.NewReader(&packed).Next()
	must(t, err)
	if h.PAXRecords["SCHILY.xattr.user.colour"] != "red" {
		t.Errorf("the directory has the records %q", h.PAXRecords)
	}
}

func TestLabelsOfThisComputerStayBehind(t *testing.T) {
	for name, want := range map[string]bool{
		"security.selinux": true, "com.apple.quarantine": true, "security.capability": false, "system.posix_acl_default": false,
	} {
		if got := isLocalAttribute(name); got != want {
			t.Errorf("%s stays behind: %t", name, got)
		}
	}
}

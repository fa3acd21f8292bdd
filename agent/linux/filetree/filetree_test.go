package filetree

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// inTree changes to a new directory that has a/file, hard, pipe and soft.
func inTree(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Chmod(".", 0o750), os.Mkdir("a", 0o700), os.WriteFile("a/file", []byte("text"), 0o600),
		os.Link("a/file", "hard"), unix.Mkfifo("pipe", 0o600), os.Symlink("a", "soft"))
}

func TestWalk(t *testing.T) {
	skip := func() error { return fs.SkipDir }
	remove := func() error { return errors.Join(os.RemoveAll("a"), os.Remove("pipe")) }
	for name, tt := range map[string]struct {
		walk func(context.Context, string, func(Entry) error) error
		at   string
		do   func() error
		want string
		err  error
	}{
		"in order, and through no link": {Walk, "", nil, ". a a/file hard pipe soft", nil},
		"a skipped directory":           {Walk, "a", skip, ". a hard pipe soft", nil},
		"a skipped file":                {Walk, "hard", skip, ". a a/file hard pipe soft", nil},
		"files must not vanish":         {Walk, "a", remove, ". a", fs.ErrNotExist},
		"live files may":                {WalkLive, "a", remove, ". a hard soft", nil},
		"the visitor's error counts":    {WalkLive, "a", func() error { return fs.ErrNotExist }, ". a", fs.ErrNotExist},
		"a directory becomes a link": {WalkLive, "a", func() error {
			return errors.Join(os.Rename("a", "b"), os.Symlink("b", "a"))
		}, ". a", unix.ELOOP},
	} {
		t.Run(name, func(t *testing.T) {
			inTree(t)
			var names []string
			err := tt.walk(t.Context(), ".", func(e Entry) error {
				names = append(names, e.Name)
				if e.Name == tt.at {
					return tt.do()
				}
				return nil
			})
			if got := strings.Join(names, " "); got != tt.want || !errors.Is(err, tt.err) {
				t.Errorf("got %s, %v; want %s, %v", got, err, tt.want, tt.err)
			}
		})
	}
}

func TestAReusedInodeIsNoHardLink(t *testing.T) {
	removed := Entry{Name: "removed", Stat: unix.Stat_t{Ino: 7, Nlink: 2, Mode: unix.S_IFREG}}
	for _, stat := range []unix.Stat_t{{Ino: 7, Nlink: 1, Mode: unix.S_IFREG}, {Ino: 7, Nlink: 2, Mode: unix.S_IFDIR}} {
		links := HardLinks{}
		links.First(removed)
		if first := links.First(Entry{Name: "new", Stat: stat}); first != "" {
			t.Errorf("a new file of mode %o is a link to %s", stat.Mode, first)
		}
	}
}

func pack(ctx context.Context, p *Packer, root string, tolerate Tolerance) error {
	err := Walk(ctx, root, func(e Entry) error {
		attributes, listErr := e.Attributes()
		h, err := p.Header(e, attributes)
		if err := errors.Join(listErr, err); err != nil {
			return err
		}
		return p.Add(ctx, e, h, tolerate)
	})
	return errors.Join(err, p.Close())
}

// Released versions read these records, so the test spells them out.
func TestEntries(t *testing.T) {
	inTree(t)
	modified := time.Unix(1000, 5)
	must(t, unix.Chmod("hard", 0o4750), os.Chtimes("hard", modified, modified),
		unix.Setxattr("hard", "user.a", []byte("x"), 0), unix.Setxattr("hard", "user.=", []byte("y"), 0))
	for hard, links := range map[string]HardLinks{"1 4750 a/file": {}, "0 4750 text x y": nil} {
		var archive bytes.Buffer
		p := NewPacker(&archive)
		p.Links = links
		must(t, pack(t.Context(), p, ".", NoChange))
		var got []string
		for r := tar.NewReader(&archive); ; {
			h, err := r.Next()
			if err == io.EOF {
				break
			}
			content, readErr := io.ReadAll(r)
			must(t, err, readErr)
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s %c %o %s%s %s %s", h.Name, h.Typeflag, h.Mode, h.Linkname, content,
				h.PAXRecords["SCHILY.xattr.user.a"], h.PAXRecords["CLUSTERD.xattr.757365722e3d"])))
			if h.Name == "hard" && !h.ModTime.Equal(modified) {
				t.Errorf("modified at %v", h.ModTime)
			}
		}
		want := "./ 5 750; a/ 5 700; a/file 0 4750 text x y; hard " + hard + "; pipe 6 600; soft 2 777 a"
		if strings.Join(got, "; ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func TestAFileThatChanges(t *testing.T) {
	const size = 1<<20 + 1 // more than is buffered
	for name, tt := range map[string]struct {
		newSize int
		needs   Tolerance
	}{
		"is rewritten": {size, Growth}, "grows": {2 * size, Growth}, "shrinks": {size - 200_000, AnyChange},
	} {
		for tolerate := range AnyChange + 1 {
			file, want := t.TempDir()+"/file", bytes.Repeat([]byte("x"), size)
			must(t, os.WriteFile(file, want, 0o600))
			change := onWrite(func() { must(t, os.Truncate(file, int64(tt.newSize)), os.Chtimes(file, time.Time{}, time.Unix(1, 0))) })
			var archive bytes.Buffer
			err := pack(t.Context(), NewPacker(io.MultiWriter(change, &archive)), file, tolerate)
			if (err == nil) != (tolerate >= tt.needs) {
				t.Errorf("it %s, with tolerance %d: got %v", name, tolerate, err)
			}
			if err != nil {
				continue
			}
			r := tar.NewReader(&archive)
			_, err = r.Next()
			got, readErr := io.ReadAll(r)
			must(t, err, readErr)
			clear(want[min(size, tt.newSize):])
			if !bytes.Equal(got, want) {
				t.Errorf("it %s, with tolerance %d: wrong content", name, tolerate)
			}
		}
	}
}

func TestALargeFileEndsWithTheContext(t *testing.T) {
	inTree(t)
	must(t, os.Truncate("hard", 8<<20))
	ctx, cancel := context.WithCancel(t.Context())
	if err := pack(ctx, NewPacker(onWrite(cancel)), "hard", AnyChange); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

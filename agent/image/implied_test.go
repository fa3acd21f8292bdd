package image

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// A layer is written "tmp=1777 srv/a?": /srv/a is there, though its archive doesn't
// describe it. With "!" a directory hides all that lower layers have in it.
func TestDirectoriesLeftOutKeepTheirLooks(t *testing.T) {
	for _, tt := range []struct {
		name, want string
		layers     []string
	}{
		{"nothing left out", "", []string{"tmp=1777", "tmp=755"}},
		{"left out by an upper layer", "tmp=1777", []string{"tmp=1777", "tmp?"}},
		{"left out by two of them", "tmp=1777", []string{"tmp=1777", "tmp?", "srv=700", "tmp?"}},
		{"described once more above", "", []string{"tmp=1777", "tmp?", "tmp=700"}},
		{"described by nobody", "", []string{"srv=700", "tmp?", "tmp?"}},
		{"described as it is anyway", "", []string{"tmp=755", "tmp?"}},
		{"what lies above is as it was, too", "a=700 a/b=755 a/b/c=2770", []string{"a=700 a/b? a/b/c=2770", "a=700 a/b? a/b/c?"}},
		{"of two, only that which is wrong", "srv=750", []string{"tmp=755 srv=750", "tmp? srv?"}},
		{"hidden and begun again", "", []string{"tmp=1777", "tmp!?"}},
		{"within what was begun again", "", []string{"srv=755 srv/a=700", "srv!=755 srv/a?"}},
		{"begun again below that", "srv=700", []string{"srv=1777", "srv!=700", "srv?"}},
		{"a link in the way", "", []string{"srv=700", "srv->", "srv?"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			store, _ := newStore(t)
			x, err := store.Begin(t.Context())
			must(t, err)
			defer x.Close()
			var ids []Digest
			for i, text := range tt.layers {
				id := DigestOf(fmt.Append(nil, i))
				if _, err := x.Layer(t.Context(), id, func(f Fresh) error { return fill(f, text) }); err != nil {
					t.Fatal(err)
				}
				ids = append(ids, id)
			}
			config := DigestOf([]byte("configuration"))
			for range 2 { // a second time changes nothing
				must(t, x.putTop(config, ids))
			}
			if got := looksOf(t, store.topPath(config)); got != tt.want {
				t.Errorf("on top: %q, want %q", got, tt.want)
			}
		})
	}
}

func fill(f Fresh, text string) error {
	var implied []string
	for word := range strings.FieldsSeq(text) {
		if link, ok := strings.CutSuffix(word, "->"); ok {
			return os.Symlink("/", filepath.Join(f.Root(), link))
		}
		word, left := strings.CutSuffix(word, "?")
		name, mode, _ := strings.Cut(word, "=")
		name, opaque := strings.CutSuffix(name, "!")
		if left {
			implied, mode = append(implied, name), "755"
		}
		path := filepath.Join(f.Root(), name)
		err := os.Mkdir(path, 0o700)
		if err == nil && opaque {
			err = unix.Setxattr(path, "user.overlay.opaque", []byte("y"), 0)
		}
		var bits uint32
		if err == nil {
			_, err = fmt.Sscanf(mode, "%o", &bits)
		}
		if err == nil {
			err = unix.Chmod(path, bits)
		}
		if err != nil {
			return err
		}
	}
	return f.PutImplied(implied)
}

func looksOf(t *testing.T, dir string) string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil {
			err = unix.Lstat(path, &st)
		}
		if err == nil && path != dir {
			out = append(out, fmt.Sprintf("%s=%o", strings.TrimPrefix(path, dir+"/"), st.Mode&0o7777))
		}
		return err
	})
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return strings.Join(out, " ")
}

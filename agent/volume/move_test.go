package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/api"
)

// fill makes a volume with one of each kind of file.
func fill(t *testing.T, dir string) {
	t.Helper()
	noise := make([]byte, 300_000)
	for i := range noise {
		noise[i] = byte(rand.Uint32())
	}
	check := func(err error) {
		t.Helper()
		must(t, err)
	}
	check(os.MkdirAll(filepath.Join(dir, "base/1"), 0o700))
	check(os.WriteFile(filepath.Join(dir, "base/1/rows"), noise, 0o600))
	check(os.WriteFile(filepath.Join(dir, "a-empty"), nil, 0o604))
	check(os.Chown(filepath.Join(dir, "base/1"), 70, 71))
	check(os.Chown(filepath.Join(dir, "base/1/rows"), 70, 71))
	check(os.Chmod(filepath.Join(dir, "base/1/rows"), 0o640|fs.ModeSetgid))
	check(os.Link(filepath.Join(dir, "base/1/rows"), filepath.Join(dir, "linked")))
	check(os.Symlink("/nowhere/\xff", filepath.Join(dir, "symbolic")))
	check(os.Lchown(filepath.Join(dir, "symbolic"), 5, 6))
	check(unix.Mkfifo(filepath.Join(dir, "fifo"), 0o620))
	check(unix.Setxattr(filepath.Join(dir, "a-empty"), "trusted.note", []byte("a\x00b"), 0))
	check(os.WriteFile(filepath.Join(dir, "new\nline %41"), []byte("odd"), 0o600))
	holes, err := os.Create(filepath.Join(dir, "holes"))
	check(err)
	check(holes.Truncate(64 << 20))
	_, err = holes.WriteAt([]byte("data"), 32<<20)
	check(err)
	check(holes.Close())
	old := time.Date(2020, 2, 3, 4, 5, 6, 789, time.UTC)
	for _, name := range []string{"base/1/rows", "base/1", "holes", "."} {
		check(os.Chtimes(filepath.Join(dir, name), old, old))
	}
}

// look describes all that is in a directory.
func look(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filetree.WalkLive(t.Context(), dir, func(e filetree.Entry) error {
		fmt.Fprintf(&b, "%q %o %d:%d links %d device %d %v", e.Name, e.Stat.Mode, e.Stat.Uid, e.Stat.Gid, e.Stat.Nlink, e.Stat.Rdev, e.Stat.Mtim)
		names, err := e.Attributes()
		for _, name := range slices.Sorted(slices.Values(names)) {
			value := make([]byte, 64<<10)
			n, _ := unix.Lgetxattr(e.Path, name, value)
			fmt.Fprintf(&b, " %q=%q", name, value[:max(n, 0)])
		}
		switch e.Kind() {
		case unix.S_IFREG:
			text, readErr := os.ReadFile(e.Path)
			fmt.Fprintf(&b, " %d %x", len(text), crc32.ChecksumIEEE(text))
			err = errors.Join(err, readErr)
		case unix.S_IFLNK:
			to, _ := os.Readlink(e.Path)
			fmt.Fprintf(&b, " to %q", to)
		}
		b.WriteString("\n")
		return err
	})
	must(t, err)
	return b.String()
}

func machines(t *testing.T) (from, to *Store, fromDir, toDir string) {
	t.Helper()
	needs.Root(t)
	one, other := store.New(t.TempDir(), t.TempDir()), store.New(t.TempDir(), t.TempDir())
	must(t, one.Volumes().Create("pgdata", store.VolumeInfo{}, 0, 0))
	fill(t, one.Volumes().Dir("pgdata"))
	return New(one), New(other), one.Volumes().Dir("pgdata"), other.Volumes().Dir("pgdata")
}

var nothing = func(int64) {}

func TestCopyIsEqual(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	sent, during := 0, time.Time{}
	read := func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
		during = time.Now()
		return from.Send(ctx, "pgdata", api.VolumeRead{Have: have}, writerFunc(func(p []byte) (int, error) {
			sent += len(p)
			return w.Write(p)
		}))
	}
	must(t, to.Take(t.Context(), "pgdata", api.VolumeTake{Units: []string{"db.service"}}, read, nothing))
	if got, want := look(t, toDir), look(t, fromDir); got != want {
		t.Errorf("the copy is\n%s\nnot\n%s", got, want)
	}
	if size := store.DiskBytes(toDir); sent > 1<<20 || size > 1<<20 {
		t.Errorf("%d bytes were sent and %d are used, of a file with 64 MiB of holes", sent, size)
	}
	list, err := to.List()
	if err != nil || len(list) != 1 || fmt.Sprint(list[0].Units) != "[db.service]" {
		t.Errorf("the list is %v, %v", list, err)
	} else if !list[0].Used.Before(during) {
		t.Errorf("the copy is as of %v: what a unit wrote there since %v would count for older", list[0].Used, during)
	}
	if err := to.Take(t.Context(), "pgdata", api.VolumeTake{}, read, nothing); !golden.Matches(t, err, "isnt-empty") {
		t.Errorf("over one that is there: %v", err)
	}
}

// TestCopyGoesOn cuts copies off at any byte: there is no volume then, and the next
// attempt goes on, whatever changed meanwhile.
func TestCopyGoesOn(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	var whole bytes.Buffer
	must(t, from.Send(t.Context(), "pgdata", api.VolumeRead{}, &whole))
	cut := errors.New("cut off")
	for i := range 20 {
		left := i * whole.Len() / 20
		var take api.VolumeTake
		err := to.Take(t.Context(), "pgdata", take, func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
			return from.Send(ctx, "pgdata", api.VolumeRead{Have: have}, writerFunc(func(p []byte) (int, error) {
				if left -= len(p); left < 0 {
					return 0, cut
				}
				return w.Write(p)
			}))
		}, nothing)
		if err == nil {
			break // little was left to be sent
		}
		if !errors.Is(err, cut) {
			t.Fatal(err)
		}
		if _, err := os.Stat(toDir); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("there is a volume after a part of it: %v", err)
		}
		if i == 15 {
			must(t, errors.Join(os.Remove(filepath.Join(fromDir, "a-empty")), os.WriteFile(filepath.Join(fromDir, "base/new"), []byte("x"), 0o600)))
		}
	}
	if _, err := os.Stat(toDir); err != nil {
		var take api.VolumeTake
		if err := to.Take(t.Context(), "pgdata", take, func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
			return from.Send(ctx, "pgdata", api.VolumeRead{Have: have}, w)
		}, nothing); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := look(t, toDir), look(t, fromDir); got != want {
		t.Errorf("the copy is\n%s\nnot\n%s", got, want)
	}
}

// TestCopyGoesOnWithinAFile cuts off the copy of a volume that is one large file, as
// many databases are: what arrived of it isn't sent again, and is reported as progress.
func TestCopyGoesOnWithinAFile(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	const size = 4 << 20
	rows := bytes.Repeat([]byte("0123456789abcdef"), size/16)
	must(t, os.WriteFile(filepath.Join(fromDir, "base/1/rows"), rows, 0o600))
	take := func(most int) (sent, told int, err error) {
		var take api.VolumeTake
		err = to.Take(t.Context(), "pgdata", take, func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
			return from.Send(ctx, "pgdata", api.VolumeRead{Have: have}, writerFunc(func(p []byte) (int, error) {
				if sent+len(p) > most {
					return 0, errors.New("cut off")
				}
				sent += len(p)
				return w.Write(p)
			}))
		}, func(n int64) { told += int(n) })
		return sent, told, err
	}
	if _, _, err := take(size * 3 / 4); err == nil {
		t.Fatal("it wasn't cut off")
	}
	sent, told, err := take(2 * size)
	must(t, err)
	if sent > size/2 {
		t.Errorf("%d bytes were sent again, of %d of which three quarters had arrived", sent, size)
	}
	if told < size {
		t.Errorf("%d bytes were told as progress, of more than %d", told, size)
	}
	if got, want := look(t, toDir), look(t, fromDir); got != want {
		t.Errorf("the copy is\n%s\nnot\n%s", got, want)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

var errCut = errors.New("cut off")

// move copies pgdata as two machines do, with the list of files in JSON, and cuts the archive
// off after most bytes. It returns how many were sent.
func move(t *testing.T, from, to *Store, take api.VolumeTake, most int) (sent int, err error) {
	err = to.Take(t.Context(), "pgdata", take, func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
		var read api.VolumeRead
		text, _ := json.Marshal(api.VolumeRead{Have: have})
		if err := json.Unmarshal(text, &read); err != nil {
			return err
		}
		return from.Send(ctx, "pgdata", read, writerFunc(func(p []byte) (int, error) {
			n, err := w.Write(p[:min(len(p), most-sent)])
			if sent += n; err == nil && n < len(p) {
				err = errCut
			}
			return n, err
		}))
	}, nothing)
	return sent, err
}

func mustMove(t *testing.T, from, to *Store) (sent int) {
	t.Helper()
	sent, err := move(t, from, to, api.VolumeTake{}, math.MaxInt)
	must(t, err)
	return sent
}

func cutOff(t *testing.T, from, to *Store, most int) {
	t.Helper()
	if _, err := move(t, from, to, api.VolumeTake{}, most); !errors.Is(err, errCut) {
		t.Fatalf("it wasn't cut off: %v", err)
	}
}

func sameFiles(t *testing.T, toDir, fromDir string) {
	t.Helper()
	if got, want := look(t, toDir), look(t, fromDir); got != want {
		t.Errorf("the copy is\n%s\nnot\n%s", got, want)
	}
}

func TestAnyNameAndTypeOfFileArrives(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	at := func(name string) string { return filepath.Join(fromDir, name) }
	must(t, os.Mkdir(at("a\xff"), 0o755))
	for _, name := range []string{"a\xff/caf\xe9", "a\xff/caf\xe8", "a\xff/caf\ufffd"} {
		must(t, os.WriteFile(at(name), bytes.Repeat([]byte(name), 100_000), 0o600))
	}
	root, err := os.OpenRoot(fromDir)
	must(t, err)
	defer root.Close()
	deep := strings.Repeat(strings.Repeat("d", 255)+"/", 20)
	old := unix.NsecToTimespec(1e18)
	must(t, root.MkdirAll(deep, 0o755), root.WriteFile(deep+"f", []byte("deep"), 0o600), root.Link(deep+"f", "z-deep"),
		unix.Mknod(at("whiteout"), unix.S_IFCHR, 0), unix.Mknod(at("disk"), unix.S_IFBLK|0o600, int(unix.Mkdev(4000, 1_000_000))),
		unix.Mknod(at("socket"), unix.S_IFSOCK|0o755, 0), os.Link(at("socket"), at("socket2")),
		unix.Lsetxattr(at("symbolic"), "trusted.a=b\xff", []byte("x"), 0), unix.Lsetxattr(at("fifo"), "trusted.empty", nil, 0),
		unix.UtimesNanoAt(unix.AT_FDCWD, at("symbolic"), []unix.Timespec{old, old}, unix.AT_SYMLINK_NOFOLLOW))
	cutOff(t, from, to, 2_000_000)
	if sent := mustMove(t, from, to); sent > 1_000_000 {
		t.Errorf("%d bytes were sent again", sent)
	}
	sameFiles(t, toDir, fromDir)
}

// With a hole that is hashed as zeros, this test would take hours.
func TestHolesCostNothing(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	const size = 1000 << 30
	f, err := os.Create(filepath.Join(fromDir, "a-disk"))
	must(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte("data"), 1<<18), size/2+1)
	must(t, err, f.Truncate(size), f.Close())
	if found, err := from.Survey(t.Context(), "pgdata"); err != nil || found.DiskBytes > 2<<20 {
		t.Errorf("the survey is %+v, %v", found, err)
	}
	cutOff(t, from, to, 600_000) // within the data
	cutOff(t, from, to, 600_000) // after the file
	mustMove(t, from, to)
	f, err = os.Open(filepath.Join(toDir, "a-disk"))
	must(t, err)
	defer f.Close()
	data := make([]byte, 1<<20)
	_, err = f.ReadAt(data, size/2+1)
	if info, _ := f.Stat(); err != nil || info.Size() != size || bytes.Count(data, []byte("data")) != 1<<18 {
		t.Errorf("the copy has %d bytes, and other data: %v", info.Size(), err)
	}
}

// File systems put holes in different places, and data arrives in pieces of any size.
//
//test:norace it computes in one goroutine
func TestChecksumIsOfTheContentAlone(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var content []byte
		parts := newChecksum()
		for range 6 {
			hole := make([]byte, random.IntN(3*blockBytes))
			data := bytes.Repeat([]byte{byte(random.IntN(2))}, random.IntN(2*blockBytes))
			must(t, parts.skipTo(t.Context(), int64(len(content)+len(hole))))
			parts.Write(data)
			content = slices.Concat(content, hole, data)
		}
		sumOf := func(content []byte) []byte {
			whole := newChecksum()
			whole.Write(content)
			return whole.sum()
		}
		if !bytes.Equal(parts.sum(), sumOf(content)) || bytes.Equal(parts.sum(), sumOf(append(content, 0))) {
			t.Fatalf("seed %d: the sum depends on the pieces, or not on the length", seed)
		}
		content[random.IntN(len(content))]++
		if bytes.Equal(parts.sum(), sumOf(content)) {
			t.Fatalf("seed %d: the sum misses a changed byte", seed)
		}
	}
}

//test:norace it moves many megabytes; TestHolesCostNothing shows the same goroutines to the detector
func TestFileWithManyHolesStaysSparse(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	onOwnDisk(t, from, "tmpfs", "") // a real disk may take long to discard so many extents
	onOwnDisk(t, to, "tmpfs", "")
	must(t, os.Mkdir(fromDir, 0o755))
	f, err := os.Create(filepath.Join(fromDir, "image"))
	must(t, err)
	for i := range int64(piecesMax + 50) {
		_, err := f.WriteAt([]byte("x"), i*2*blockBytes)
		must(t, err)
	}
	must(t, f.Close())
	want := store.DiskBytes(fromDir)
	sent := mustMove(t, from, to)
	if got := store.DiskBytes(toDir); int64(sent) > want*11/10 || got > want*11/10 {
		t.Errorf("of %d bytes, %d were sent and %d are used", want, sent, got)
	}
	sameFiles(t, toDir, fromDir)
}

func TestChangesBetweenAttemptsArrive(t *testing.T) {
	from, to, fromDir, toDir := machines(t)
	at := func(name string) string { return filepath.Join(fromDir, name) }
	must(t, os.WriteFile(at("zz"), bytes.Repeat([]byte("z"), 1<<20), 0o600))
	cutOff(t, from, to, 1<<20)
	rows, err := os.ReadFile(at("linked"))
	must(t, err, os.Remove(at("linked")), os.WriteFile(at("linked"), rows, 0o600), unix.Setxattr(at("holes"), "trusted.new", nil, 0),
		unix.Setxattr(filepath.Join(to.dir.PartialCopies().Dir("pgdata"), "holes"), "trusted.gone", nil, 0))
	mustMove(t, from, to)
	sameFiles(t, toDir, fromDir)
}

func TestPartialCopyIsListedAndRemoved(t *testing.T) {
	from, to, _, _ := machines(t)
	listed := func(want string) {
		t.Helper()
		list, err := to.List()
		var names []string
		for _, v := range list {
			names = append(names, v.Name)
		}
		if got := strings.Join(names, " "); err != nil || got != want {
			t.Errorf("the list is %q, %v; want %q", got, err, want)
		}
	}
	cutOff(t, from, to, 0)
	listed("")
	cutOff(t, from, to, 100_000)
	listed(".coming.pgdata")
	if _, partial := (api.Volume{Name: store.PartialPrefix + "pgdata"}).PartialOf(); !partial {
		t.Error("the API calls partial copies by another name")
	}
	_ = to.Take(t.Context(), "pgdata", api.VolumeTake{}, func(context.Context, []api.VolumeFile, io.Writer) error {
		listed("")
		if err := to.Remove(".coming.pgdata"); !errors.Is(err, store.ErrReceiving) {
			t.Errorf("removed during a move: %v", err)
		}
		return errCut
	}, nothing)
	must(t, to.Remove(".coming.pgdata"))
	listed("")
}

// onOwnDisk mounts a file system where a store keeps its volumes.
func onOwnDisk(t *testing.T, s *Store, kind, options string) {
	dir := s.dir.Path("volumes")
	must(t, os.MkdirAll(dir, 0o755), unix.Mount(kind, dir, kind, 0, options))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
}

func TestFullDiskIsNotLeftFull(t *testing.T) {
	from, to, _, _ := machines(t)
	onOwnDisk(t, to, "tmpfs", "size=200k")
	found, err := from.Survey(t.Context(), "pgdata")
	must(t, err)
	if room, err := to.FreeSpace(t.Context(), "pgdata", nil); err != nil || room.FreeBytes != 196<<10 || found.DiskBytes < 300_000 {
		t.Errorf("%+v, %v for %+v", room, err, found)
	}
	if _, err := move(t, from, to, api.VolumeTake{}, math.MaxInt); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("got %v", err)
	}
	if left, err := os.ReadDir(to.dir.Path("volumes")); err != nil || len(left) > 0 {
		t.Errorf("%v is left: %v", left, err)
	}
}

func TestAttributesAreDroppedOnlyOnRequest(t *testing.T) {
	from, to, _, _ := machines(t)
	onOwnDisk(t, to, "ramfs", "")
	found, err := from.Survey(t.Context(), "pgdata")
	must(t, err)
	if room, err := to.FreeSpace(t.Context(), "pgdata", []string{"trusted.*"}); err != nil || len(room.Unsupported) != 1 || found.Attributes["trusted.*"] != `"a-empty"` {
		t.Errorf("%+v, %v for %+v", room, err, found)
	}
	const want = `"a-empty": its attribute "trusted.note" can't be stored here`
	if _, err := move(t, from, to, api.VolumeTake{}, math.MaxInt); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
	_, err = move(t, from, to, api.VolumeTake{DropAttributes: true}, math.MaxInt)
	must(t, err)
}

func TestVolumeOnADiskOfItsOwnIsRemoved(t *testing.T) {
	from, to, _, toDir := machines(t)
	onOwnDisk(t, to, "tmpfs", "")
	mustMove(t, from, to)
	must(t, to.Remove("pgdata"), to.Remove("pgdata"))
	if _, err := os.Lstat(toDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("it is still there: %v", err)
	}
}

package pool

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSnapshotHasTheDataOfARenamedFile(t *testing.T) {
	p, err := Open(newDir(t), "")
	must(t, err)
	must(t, p.FlushOnCommit())
	live := p.Dir + "/live"
	must(t, Create(live))
	orders := bytes.Repeat([]byte("order\n"), 3000)
	save := func() error {
		return errors.Join(os.WriteFile(live+"/new", orders, 0o600), os.Rename(live+"/new", live+"/orders"))
	}
	must(t, save())

	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		for ctx.Err() == nil {
			if err := save(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for i := range 300 {
		must(t, Snapshot(live, p.Dir+"/round"))
		got, err := os.ReadFile(p.Dir + "/round/orders")
		must(t, err)
		if !bytes.Equal(got, orders) {
			t.Fatalf("snapshot %d has other data: %d of %d bytes", i, len(got), len(orders))
		}
		must(t, Delete(p.Dir+"/round"))
	}
}

// administratorsDir returns an empty directory on a btrfs with options of its own.
func administratorsDir(t *testing.T) string {
	disk := newDisk(t)
	top := newDir(t)
	must(t, run("mkfs.btrfs", "--quiet", disk))
	must(t, os.Mkdir(top, 0o700))
	must(t, unix.Mount(disk, top, "btrfs", unix.MS_NOSUID|unix.MS_LAZYTIME, "compress=zstd,commit=77"))
	must(t, os.Mkdir(top+"/pool", 0o700))
	return top + "/pool"
}

func TestEachKindOfPoolGetsOnlyTheFlushOption(t *testing.T) {
	for kind, place := range map[string]struct{ dir, disk string }{
		"a file":                  {newDir(t), ""},
		"a disk":                  {newDir(t), newDisk(t)},
		"a directory of Pool=":    {newDir(t), administratorsDir(t)},
		"the machine's own btrfs": {administratorsDir(t), ""},
	} {
		describe := func() (options string, flags int64) {
			own, _, _, err := mountOf(place.dir)
			must(t, err)
			var st unix.Statfs_t
			must(t, unix.Statfs(place.dir, &st))
			return own.SuperOptions, int64(st.Flags)
		}
		_, err := Open(place.dir, place.disk) // mounted without the option, and in use
		must(t, err)
		open(t, place.dir+"/busy", os.O_CREATE|os.O_WRONLY)
		oldOptions, oldFlags := describe()

		p, err := Open(place.dir, place.disk)
		must(t, err)
		must(t, p.FlushOnCommit())
		options, flags := describe()
		before, after, isSet := strings.Cut(options, ","+flushOption)
		if !isSet || before+after != oldOptions || flags != oldFlags {
			t.Errorf("%s: %s with flags %#x became %s with %#x", kind, oldOptions, oldFlags, options, flags)
		}
	}
}

func TestKernelsThatWarnAtEachCommit(t *testing.T) {
	for release, want := range map[string]bool{"5.10.0-28-amd64": true, "5.15.0-91": false, "6.1.0": false, "": false} {
		if got := warnsAtEachCommit(release); got != want {
			t.Errorf("%q: got %v", release, got)
		}
	}
}

// BenchmarkFlushOnCommit compares a pool with the option to one without, as [BenchmarkQuotas] does.
//
//test:benchtime 5x
func BenchmarkFlushOnCommit(b *testing.B) {
	plain := newWorkload(b, 0, 2)
	flushing := newWorkload(b, 0, 2)
	must(b, flushing.pool.FlushOnCommit())
	for b.Loop() {
		plain.turn(b)
		flushing.turn(b)
	}
	b.ReportMetric(median(flushing.rates)/median(plain.rates), "commits-ratio")
	b.ReportMetric(median(flushing.rounds)/median(plain.rounds), "round-ratio")
}

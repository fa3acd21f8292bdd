package pool

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkLayers separates the shares of btrfs and of the loop device in the cost of a commit. One
// writer overwrites 8 KiB and calls fdatasync, as a database does with its log. All four places are
// on equal disks, which are loop devices themselves.
//
//test:benchtime 5x
func BenchmarkLayers(b *testing.B) {
	places := []struct{ name, dir string }{
		{"plain", mountExt4(b, newWrittenDisk(b, b.TempDir(), 2048))},
		{"loop-only", mountExt4(b, newWrittenDisk(b, mountExt4(b, newWrittenDisk(b, b.TempDir(), 2048)), 1024))},
		{"pool-on-disk", openPoolIn(b, b.TempDir(), newWrittenDisk(b, b.TempDir(), 2048))},
		{"pool-in-file", openPoolIn(b, mountExt4(b, newWrittenDisk(b, b.TempDir(), 2048)), "")},
	}
	rates := map[string][]float64{}
	for b.Loop() {
		for _, place := range places {
			rates[place.name] = append(rates[place.name], commitsASecond(b, place.dir))
		}
	}
	b.ReportMetric(median(rates["plain"]), "plain-commits/s")
	for _, place := range places[1:] {
		b.ReportMetric(median(rates[place.name])/median(rates["plain"]), place.name+"/plain")
	}
}

// newWrittenDisk returns a block device whose file has no unwritten extents, which would slow its writes.
func newWrittenDisk(b *testing.B, dir string, sizeMiB int) string {
	newDir(b) // for what it needs
	file := open(b, filepath.Join(dir, "disk"), os.O_RDWR|os.O_CREATE)
	zeros := make([]byte, 1<<20)
	for range sizeMiB {
		_, err := file.Write(zeros)
		must(b, err)
	}
	must(b, file.Sync())
	loop, err := attach(file.Name())
	must(b, err)
	b.Cleanup(func() { loop.Close() })
	return loop.Name()
}

func mountExt4(b *testing.B, disk string) (dir string) {
	dir = b.TempDir()
	must(b, run("mkfs.ext4", "-q", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", disk))
	must(b, unix.Mount(disk, dir, "ext4", unix.MS_NOATIME, ""))
	b.Cleanup(func() { must(b, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

func openPoolIn(b *testing.B, dir, disk string) string {
	p, err := Open(filepath.Join(dir, "pool"), disk)
	must(b, err)
	b.Cleanup(func() { must(b, unix.Unmount(p.Dir, unix.MNT_DETACH)) })
	must(b, p.FlushOnCommit())
	return p.Dir
}

func commitsASecond(b *testing.B, dir string) float64 {
	const pages = 2048
	log := open(b, filepath.Join(dir, "log"), os.O_RDWR|os.O_CREATE)
	_, err := log.WriteAt(make([]byte, pages*pageBytes), 0)
	must(b, err)
	must(b, log.Sync())
	page := make([]byte, pageBytes)
	began := time.Now()
	for i := range int64(pages) {
		_, err := log.WriteAt(page, i*pageBytes)
		must(b, err)
		must(b, unix.Fdatasync(int(log.Fd())))
	}
	return pages / time.Since(began).Seconds()
}

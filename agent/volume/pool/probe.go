package pool

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Probe tells a pool's hung disk from a busy one. It writes nothing, and takes no lock of the pool.
type Probe struct {
	dirs     []string // one in each file system that the pool's writes pass
	counters []string // the files with the statistics of their devices
}

// NewProbe returns the probe of the pool that is mounted at dir.
func NewProbe(dir string) Probe {
	p := Probe{dirs: []string{dir}}
	if own, _, _, err := mountOf(dir); err == nil && backs(dir+".img", own.Source) {
		p.dirs = append(p.dirs, filepath.Dir(dir))
	}
	for _, dir := range p.dirs {
		p.counters = append(p.counters, countersOf(dir)...)
	}
	return p
}

// countersOf returns nothing for a file system without a block device.
func countersOf(dir string) []string {
	own, _, _, err := mountOf(dir)
	if err != nil {
		return nil
	}
	if !isBtrfs(dir) {
		return matches("/sys/dev/block/" + own.Device + "/stat")
	}
	device, err := filepath.EvalSymlinks(own.Source)
	if err != nil {
		device = own.Source
	}
	// btrfs has a device number of its own, and may write to any of several devices.
	for _, member := range matches("/sys/fs/btrfs/*/devices/" + filepath.Base(device)) {
		return matches(filepath.Dir(member) + "/*/stat")
	}
	return nil
}

func matches(pattern string) []string {
	paths, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	return paths
}

// AwaitThaw blocks while a file system of the pool is frozen. unlink(2) waits for write access
// before it finds that the name is missing.
func (p Probe) AwaitThaw() {
	for _, dir := range p.dirs {
		_ = unix.Unlink(filepath.Join(dir, ".no-such-file"))
	}
}

// Flush blocks until the pool's devices have taken all pending writes.
func (p Probe) Flush() {
	_ = SyncFS(p.dirs[0]) // a disk that answers with an error does not hang
}

// Completed returns how many requests the pool's devices have completed; false: that is not known.
func (p Probe) Completed() (requests uint64, known bool) {
	for _, path := range p.counters {
		text, err := os.ReadFile(path)
		if err != nil {
			return 0, false
		}
		requests += completedIn(string(text))
	}
	return requests, requests > 0 // a device without I/O accounting stays at 0
}

// completedIn reads https://docs.kernel.org/block/stat.html.
func completedIn(stat string) (requests uint64) {
	columns := []int{0, 4, 11, 15} // reads, writes, discards and flushes
	for i, field := range strings.Fields(stat) {
		if slices.Contains(columns, i) {
			count, _ := strconv.ParseUint(field, 10, 64) // the kernel prints only numbers
			requests += count
		}
	}
	return requests
}

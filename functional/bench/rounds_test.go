package bench

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/goal"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

var (
	roundsMiB   = flag.Int("rounds-mib", 1024, "the size of the tables in the volume of BenchmarkBareRounds")
	roundsFiles = flag.Int("rounds-files", 10_000, "how many files of 1 KiB it has beside them")
	roundsFor   = flag.Duration("rounds-for", 5*time.Minute, "how long it makes rounds")
)

// btrfsDir is a directory of a pool, as a process sees it.
type btrfsDir struct {
	pid  int
	path string
}

// in returns a command line that runs in the namespaces of that process.
func (d btrfsDir) in(format string, args ...any) string {
	return fmt.Sprintf("nsenter -m -p -t %d ", d.pid) + fmt.Sprintf(format, args...)
}

// onHost is the directory's path for this process.
func (d btrfsDir) onHost() string { return fmt.Sprintf("/proc/%d/root%s", d.pid, d.path) }

// bareRounds replicates a subvolume with btrfs's own programs, through a pipe.
type bareRounds struct {
	testing.TB
	live     string // beside from
	from, to btrfsDir
	made     int
}

func (r *bareRounds) sh(commands ...string) string {
	r.Helper()
	line := strings.Join(commands, " && ")
	out, err := exec.CommandContext(r.Context(), "bash", "-o", "pipefail", "-c", line).CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v: %s", line, err, out)
	}
	return string(out)
}

// round returns the time for snapshot, send, receive and flush. The first round sends everything.
func (r *bareRounds) round() time.Duration {
	snapshot := func(d btrfsDir, n int) string { return fmt.Sprint(d.path, "/", n) }
	parent := ""
	if r.made > 0 {
		parent = "-p " + snapshot(r.from, r.made-1)
	}
	begun := time.Now()
	r.sh(r.from.in("btrfs subvolume snapshot -r %s %s", r.live, snapshot(r.from, r.made)),
		r.from.in("btrfs -q send %s %s | ", parent, snapshot(r.from, r.made))+r.to.in("btrfs -q receive %s", r.to.path),
		r.to.in("sync -f %s", r.to.path))
	took := time.Since(begun)
	if r.made > 0 {
		r.sh(r.from.in("btrfs subvolume delete %s", snapshot(r.from, r.made-1)), r.to.in("btrfs subvolume delete %s", snapshot(r.to, r.made-1)))
	}
	r.made++
	return took
}

// during makes rounds without a pause, each after a change, and returns their times, the shortest first.
func (r *bareRounds) during(d time.Duration, change func()) (times []time.Duration) {
	for begun := time.Now(); time.Since(begun) < d; {
		change()
		times = append(times, r.round())
	}
	slices.Sort(times)
	return times
}

// newPool makes a pool as a machine does. Its mount and its loop device end with this process, however that ends.
func (r *bareRounds) newPool(sizeMiB int) btrfsDir {
	dir := r.TempDir()
	owner := exec.Command("cat")
	owner.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	lifeline, err := owner.StdinPipe()
	if err == nil {
		err = owner.Start()
	}
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() {
		lifeline.Close()
		owner.Wait()
	})
	pool := btrfsDir{owner.Process.Pid, dir + "/pool"}
	r.sh("cd "+dir, "mkdir pool", fmt.Sprintf("fallocate -l %dM image", sizeMiB), "mkfs.btrfs -q --nodiscard --metadata single image",
		"loop=$(losetup -f --show --direct-io=on -b 4096 image)", "trap 'losetup -d $loop' EXIT", pool.in("mount -o noatime,nodiscard $loop %s", pool.path))
	return pool
}

func (r *bareRounds) usedMiB(d btrfsDir) float64 {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(d.onHost(), &fs); err != nil {
		r.Fatal(err)
	}
	return float64(fs.Blocks-fs.Bfree) * float64(fs.Bsize) / (1 << 20)
}

// undeleted counts the snapshots that btrfs's cleaner has yet to remove.
func (r *bareRounds) undeleted(d btrfsDir) int {
	return strings.Count(r.sh(d.in("btrfs subvolume list -d %s", d.path)), "\n")
}

// hostCPU includes the kernel's threads, which do much of btrfs's work, and all else on the host.
func (r *bareRounds) hostCPU() time.Duration {
	var user, nice, system int64
	if _, err := fmt.Sscanf(r.sh("head -n1 /proc/stat"), "cpu %d %d %d", &user, &nice, &system); err != nil {
		r.Fatal(err)
	}
	return time.Duration(user+nice+system) * time.Second / 100
}

// fillVolume writes a table and small files. It returns a change like a small transaction and an upload.
func fillVolume(b *testing.B, dir string) (change func()) {
	const page = 8192
	check := (&cluster.Cluster{TB: b}).Check
	random, data := rand.New(rand.NewPCG(*cluster.Seed, 0)), make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(random.Uint32())
	}
	small := func(n int) string { return filepath.Join(dir, strconv.Itoa(n/1000), strconv.Itoa(n)) }
	for n := range *roundsFiles {
		check(os.MkdirAll(filepath.Dir(small(n)), 0o755))
		check(os.WriteFile(small(n), data[:1024], 0o644))
	}
	create := func(name string) *os.File {
		f, err := os.Create(filepath.Join(dir, name))
		check(err)
		b.Cleanup(func() { f.Close() })
		return f
	}
	write := func(f *os.File, content []byte, offset int64) {
		_, err := f.WriteAt(content, offset)
		check(err)
	}
	table, wal := create("table"), create("wal")
	for mib := range int64(*roundsMiB) {
		write(table, data, mib<<20)
	}
	var changes int64
	return func() {
		for range 4 {
			write(table, data[:page], random.Int64N(int64(*roundsMiB)<<20/page)*page)
		}
		changes++
		write(wal, data[:page], changes%2048*page)
		check(wal.Sync())
		check(os.WriteFile(small(random.IntN(*roundsFiles)), data[:1024], 0o644))
	}
}

// BenchmarkBareRounds shows whether rounds without a pause become slower, or fill their pools. It
// prints a line for each of ten intervals. The pools are below $TMPDIR, which must be on a disk.
//
// Rounds slow down until btrfs cleans up deleted snapshots, every 30 s. Shorter intervals show that
// cycle, and may miss the goal because of it.
func BenchmarkBareRounds(b *testing.B) {
	const intervals = 10
	needs.Lab(b, cluster.Bin)
	needs.Program(b, "btrfs", "btrfs-progs")
	r := &bareRounds{TB: b}
	poolMiB := 2048 + *roundsMiB*5/4 + *roundsFiles*3/1024
	r.from, r.to = r.newPool(poolMiB), r.newPool(poolMiB)
	r.live = r.from.path + "/live"
	r.sh(r.from.in("btrfs subvolume create %s", r.live))
	change := fillVolume(b, r.from.onHost()+"/live")
	fmt.Printf("\nthe first copy took %.1f s\n", r.round().Seconds())
	var medians, used []float64
	for i := range intervals {
		cpu := r.hostCPU()
		times := r.during(*roundsFor/intervals, change)
		cpu = (r.hostCPU() - cpu) / time.Duration(len(times))
		primary, standby := r.usedMiB(r.from), r.usedMiB(r.to)
		medians, used = append(medians, inMilliseconds(middle(times))), append(used, max(primary, standby))
		fmt.Printf("%8v: %d rounds, median %.0f ms, 99th percentile %.0f ms, host CPU %.0f ms a round; used %.0f and %.0f MiB; undeleted snapshots %d and %d\n",
			*roundsFor/intervals*time.Duration(i+1), len(times), medians[i], inMilliseconds(times[len(times)*99/100]), inMilliseconds(cpu),
			primary, standby, r.undeleted(r.from), r.undeleted(r.to))
	}
	slowdown, growth := middle(medians[intervals-3:])/middle(medians[:3]), used[intervals-1]/used[intervals/2-1]
	b.ReportMetric(middle(medians), "round-ms")
	b.ReportMetric(slowdown, "late/early-time")
	b.ReportMetric(growth, "end/middle-space")
	goal.AtMost(b, "time of the last rounds, ratio to the first", slowdown, 1.5)
	goal.AtMost(b, "space at the end, ratio to the middle of the run", growth, 1.25)
}

func inMilliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

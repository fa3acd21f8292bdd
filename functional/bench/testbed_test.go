package bench

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

var comparedMachines = []string{"m1", "m2", "m3"}

// testbed is a lab with one product. It observes containers, memory and CPU time from the host,
// so that all products are measured alike, and none is slowed by questions.
type testbed struct {
	*cluster.Cluster
	product benchProduct
	record  func(quantity string, value float64)

	// What a trial leaves to the next.
	deployed    serviceVersions // nil without the project
	removal     string          // the command that removes all containers
	lostMachine bool
}

// workloadScript is the program of all containers: it marks its start, serves HTTP, and ends at
// once when it is told to.
const workloadScript = ": >/tmp/started; trap 'exit 0' TERM; /bin/httpd -f -h /tmp & wait"

// workloadCommand returns the quoted words of a container's command. The tag is the script's $0.
func workloadCommand(tag, separator string) string {
	return `"` + strings.Join([]string{"sh", "-c", workloadScript, tag}, `"`+separator+`"`) + `"`
}

// timeCommand runs a command on m1. Its times leave out the way into the machine.
func (t *testbed) timeCommand(command string) (begun, returned time.Time) {
	t.Helper()
	times := microseconds(t.Cluster, t.Script("m1", fmt.Sprintf(`begun=${EPOCHREALTIME/[.,]/}
said=$(timeout -v %.0f %s 2>&1) || { echo "$said" | tail -n 8; exit 1; }
echo $begun ${EPOCHREALTIME/[.,]/}`, cluster.TrialLimit.Seconds(), command)))
	return time.Unix(0, 0).Add(times[0]), time.Unix(0, 0).Add(times[1])
}

// lastStart waits for so many containers with a tag, and returns when the last one began to run.
func (t *testbed) lastStart(tag string, count int) time.Time {
	t.Helper()
	var found []benchContainer
	t.PollEvery(time.Duration(200+5*count)*time.Millisecond, fmt.Sprintf("%d containers of %s run", count, tag), func() bool {
		found = slices.DeleteFunc(t.workload(), func(c benchContainer) bool { return c.tag != tag })
		return len(found) >= count
	})
	return slices.MaxFunc(found, func(a, b benchContainer) int { return a.started.Compare(b.started) }).started
}

// removeWorkload returns the time until the command has returned and all containers' programs have ended.
func (t *testbed) removeWorkload() time.Duration {
	all := t.workload()
	begun, _ := t.timeCommand(t.removal)
	for _, c := range all {
		t.PollEvery(20*time.Millisecond, c.tag+" ends on "+c.machine, func() bool {
			_, err := os.Stat(c.proc)
			return err != nil
		})
	}
	t.removal, t.deployed = "", nil
	return time.Since(begun)
}

// makeEmpty removes what earlier trials left.
func (t *testbed) makeEmpty() {
	if t.removal != "" {
		t.removeWorkload()
	}
	t.PollEvery(time.Second, "all containers are removed", t.product.isEmpty)
}

// machineProcess is a process of a lab machine.
type machineProcess struct {
	machine string
	proc    string // its directory in the host's /proc
	argv    []string
}

func (p machineProcess) runsWorkloadScript() bool {
	return len(p.argv) == 4 && p.argv[2] == workloadScript
}

type benchContainer struct {
	machineProcess
	tag     string
	started time.Time
}

// workload returns the containers whose programs have begun to run.
func (t *testbed) workload() []benchContainer {
	byNamespace := map[string]benchContainer{} // between fork and exec, a script is there twice
	for _, p := range t.machineProcesses() {
		if !p.runsWorkloadScript() {
			continue
		}
		mark, markErr := os.Stat(p.proc + "/root/tmp/started")
		namespace, namespaceErr := os.Readlink(p.proc + "/ns/pid")
		if markErr == nil && namespaceErr == nil {
			byNamespace[namespace] = benchContainer{p, p.argv[3], mark.ModTime()}
		}
	}
	return slices.Collect(maps.Values(byNamespace))
}

// machineCgroups returns the root of cgroup v2 for each machine that has power.
func (t *testbed) machineCgroups() map[string]string {
	machines, err := t.Lab.Status()
	t.Check(err)
	roots := map[string]string{}
	for _, m := range machines {
		if m.State == "off" {
			continue
		}
		roots[m.Name] = fmt.Sprintf("/proc/%d/root/sys/fs/cgroup", m.PID)
		if _, err := os.Stat(roots[m.Name] + "/unified"); err == nil {
			roots[m.Name] += "/unified"
		}
	}
	return roots
}

// machineProcesses leaves out the processes and cgroups that end meanwhile.
func (t *testbed) machineProcesses() (all []machineProcess) {
	for machine, root := range t.machineCgroups() {
		t.Check(filepath.WalkDir(root, func(file string, _ fs.DirEntry, _ error) error {
			if filepath.Base(file) != "cgroup.procs" {
				return nil
			}
			pids, _ := os.ReadFile(file)
			for pid := range strings.FieldsSeq(string(pids)) {
				if line, err := os.ReadFile("/proc/" + pid + "/cmdline"); err == nil {
					all = append(all, machineProcess{machine, "/proc/" + pid, strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")})
				}
			}
			return nil
		}))
	}
	return all
}

// machinesCPU is the CPU time of all processes that the machines have had.
func (t *testbed) machinesCPU() (sum time.Duration) {
	for _, root := range t.machineCgroups() {
		used, err := numberAfter("usage_usec", root+"/cpu.stat")
		t.Check(err)
		sum += time.Duration(used) * time.Microsecond
	}
	return sum
}

// overheadMiB is the PSS of all processes on the machines, apart from the containers' programs.
func (t *testbed) overheadMiB() (sum float64) {
	for _, p := range t.machineProcesses() {
		if !p.runsWorkloadScript() && p.argv[0] != "/bin/httpd" {
			kib, _ := numberAfter("Pss:", p.proc+"/smaps_rollup") // a process that has ended has none
			sum += float64(kib) / 1024
		}
	}
	return sum
}

func numberAfter(key, file string) (n int64, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), key)
	_, err = fmt.Sscan(rest, &n)
	return n, err
}

package containerview

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// anyContainerID stands for the default host name, which differs at each run.
const anyContainerID = "(container ID)"

// SameHostName is the kind of the fact with the host name itself, which the observer compares between steps.
const SameHostName = "same hostname"

var containerID = regexp.MustCompile(`^[0-9a-f]{12}$`)

// capabilities are in the order of their bits.
const capabilities = `CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE
	NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE
	SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM
	BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE`

func (a *Answer) process() {
	for _, variable := range os.Environ() {
		switch name, value, _ := strings.Cut(variable, "="); name {
		case Identity, Listen:
		case "HOSTNAME":
			a.add("hostname", "variable", containerID.ReplaceAllString(value, anyContainerID))
		default:
			a.add("variable", name, strconv.Quote(value))
		}
	}
	hostname, _ := os.Hostname()
	a.add(SameHostName, "", hostname)
	a.add("hostname", "kernel", containerID.ReplaceAllString(hostname, anyContainerID))

	status := read("/proc/self/status")
	effective, _ := strconv.ParseUint(field(status, "CapEff:"), 16, 64)
	bounding, _ := strconv.ParseUint(field(status, "CapBnd:"), 16, 64)
	for bit, name := range strings.Fields(capabilities) {
		if effective>>bit&1 == 1 {
			a.add("capability", name, "effective")
		} else if bounding>>bit&1 == 1 {
			a.add("capability", name, "bounding")
		}
	}

	groups, _ := os.Getgroups()
	groups = append(groups, os.Getgid())
	slices.Sort(groups)
	directory, _ := os.Getwd()
	_, noTerminal := unix.IoctlGetTermios(1, unix.TCGETS)
	a.add("process", "user", fmt.Sprintf("%d:%d %d", os.Getuid(), os.Getgid(), slices.Compact(groups)))
	a.add("process", "command", fmt.Sprintf("%q", os.Args))
	a.add("process", "working_dir", directory)
	a.add("process", "umask", field(status, "Umask:"))
	a.add("process", "no-new-privileges", field(status, "NoNewPrivs:"))
	a.add("process", "seccomp", field(status, "Seccomp:"))
	a.add("process", "init", yes(os.Getpid() != 1))
	a.add("process", "tty", yes(noTerminal == nil))
}

// setting observes something whose default depends on the host, so it is asked for only if a file sets it.
func setting(t Topic) string {
	switch t.Kind {
	case "bind":
		return yes(canBind(t.Subject))
	case "address":
		return yes(hasAddress(t.Subject))
	case "extra_hosts":
		addresses, _ := net.LookupHost(t.Subject)
		return fmt.Sprint(addresses)
	case "dns_search", "dns_opt":
		return yes(slices.Contains(strings.Fields(read("/etc/resolv.conf")), t.Subject))
	case "sysctls":
		return strings.Join(strings.Fields(read("/proc/sys/"+strings.ReplaceAll(t.Subject, ".", "/"))), " ")
	case "ulimits":
		return ulimit(t.Subject)
	case "oom_score_adj":
		return read("/proc/self/oom_score_adj")
	case "cpuset":
		return field(read("/proc/self/status"), "Cpus_allowed_list:")
	case "mem_limit":
		return cmp.Or(cgroup("memory.max"), cgroup("memory/memory.limit_in_bytes"))
	case "pids_limit":
		return cmp.Or(cgroup("pids.max"), cgroup("pids/pids.max"))
	case "cpus":
		return cpuQuota()
	case "free space":
		return freeSpace(t.Subject)
	case "shm_size":
		var fs unix.Statfs_t
		_ = unix.Statfs("/dev/shm", &fs) // then it has no room
		return fmt.Sprint(fs.Blocks * uint64(fs.Bsize))
	case "stdin_open": // an input that has ended is always ready
		ready, _ := unix.Poll([]unix.PollFd{{Fd: 0, Events: unix.POLLIN}}, 0)
		return yes(ready == 0)
	}
	panic("no such setting: " + t.Kind)
}

// freeSpace compares a volume with the machine's disk, which has the container's own files. Others
// write to that disk meanwhile, so the answer is coarse.
func freeSpace(path string) string {
	var volume, disk unix.Statfs_t
	if err := errors.Join(unix.Statfs(path, &volume), unix.Statfs(Layer, &disk)); err != nil {
		return err.Error()
	}
	if 4*volume.Bavail*uint64(volume.Bsize) < disk.Bavail*uint64(disk.Bsize) {
		return "under a quarter of the disk's"
	}
	return "at least a quarter of the disk's"
}

func ulimit(name string) string {
	title := map[string]string{"nofile": "open files", "nproc": "processes", "memlock": "locked memory", "core": "core file size", "stack": "stack size"}[name]
	limits := strings.Fields(field(read("/proc/self/limits"), "Max "+cmp.Or(title, name)))
	switch {
	case len(limits) < 2:
		return "unknown"
	case name == "nofile": // Go raises the soft limit
		return limits[1]
	}
	return limits[0] + ":" + limits[1]
}

// cpuQuota returns the quota as cpu.max would have it with the default period.
func cpuQuota() string {
	const defaultPeriod = 100_000
	var quota, period int64
	text := cmp.Or(cgroup("cpu.max"), cgroup("cpu/cpu.cfs_quota_us")+" "+cgroup("cpu/cpu.cfs_period_us"))
	if _, err := fmt.Sscan(text, &quota, &period); err != nil || quota < 0 {
		return "unlimited"
	}
	return fmt.Sprint(quota*defaultPeriod/period, defaultPeriod)
}

func cgroup(file string) string { return read("/sys/fs/cgroup/" + file) }

// read returns nothing for a file that can't be read.
func read(path string) string {
	text, _ := os.ReadFile(path)
	return strings.TrimSpace(string(text))
}

// field returns the rest of the line with a title.
func field(text, title string) string {
	_, rest, _ := strings.Cut(text, "\n"+title)
	value, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(value)
}

func yes(is bool) string {
	if is {
		return "yes"
	}
	return "no"
}

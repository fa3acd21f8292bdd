package runtime

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/apparmor"
	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// maskedPaths are hidden: they tell about the machine, or control it. The last
// directories give away what other containers compute, by heat and power.
var maskedPaths = []string{
	"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats",
	"/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats", "/sys/dev/block",
	"/sys/devices/virtual/powercap", "/sys/firmware", "/sys/fs/selinux",
}

// readOnlyPaths may be read but not written.
var readOnlyPaths = []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}

// Root says whether we may map ranges of ids and make mounts.
func Root() bool { return os.Geteuid() == 0 && wholeIDs() }

// InspectHost finds out what a plan must know of this machine and this process.
// masked are paths that are to be hidden besides those that always are.
func InspectHost(masked ...string) Host {
	h := Host{Root: Root(), UID: os.Geteuid(), GID: os.Getegid(), HandOver: HandedOver(), LayersByPath: LayersByPath()}
	h.Outlets = inspectOutlets(h.Root, h.HandOver)
	h.AppArmor = apparmor.IsUnconfined()
	var throttles []string
	if unix.Access("/sys/devices/system/cpu/cpu0/thermal_throttle", unix.F_OK) == nil { // not on virtual machines
		throttles, _ = filepath.Glob("/sys/devices/system/cpu/cpu*/thermal_throttle")
	}
	// A path inside another hidden directory goes first: afterwards it is out of reach.
	masked = slices.Clone(masked)
	slices.Sort(masked)
	slices.Reverse(masked)
	for _, file := range slices.Concat(masked, maskedPaths, throttles) {
		var st unix.Stat_t
		switch err := unix.Lstat(file, &st); {
		case err != nil:
		case st.Mode&unix.S_IFMT == unix.S_IFDIR:
			h.ProcDirs = append(h.ProcDirs, file)
		default:
			h.ProcFiles = append(h.ProcFiles, file)
		}
	}
	for _, file := range readOnlyPaths {
		if unix.Access(file, unix.F_OK) == nil {
			h.ReadOnly = append(h.ReadOnly, file)
		}
	}
	var fs unix.Statfs_t
	h.Cgroup2 = unix.Statfs("/sys/fs/cgroup", &fs) == nil && fs.Type == unix.CGROUP2_SUPER_MAGIC
	if !h.Cgroup2 {
		h.Limits = cgroup.Limits()
	}
	h.Caps, h.CloseOneByOne = boundingSet(), !closesAtOnce()
	if !h.Root {
		h.UsersRefused = usersRefused("/proc/sys")
	}
	return h
}

// HandedOver reports whether systemd started this process itself and waits for its
// notification. Behind a shell or in ExecStartPre= that isn't so.
func HandedOver() bool {
	return os.Getenv("NOTIFY_SOCKET") != "" && mainOfUnit()
}

// IsAloneInUnit reports whether systemd started this process, and not beside its unit's main process.
func IsAloneInUnit() bool { return mainOfUnit() && !IsBesideMain() }

// IsBesideMain reports whether this process comes from a command such as ExecReload=, which runs while its
// unit has a main process.
func IsBesideMain() bool { return os.Getenv("MAINPID") != "" }

// mainOfUnit reports whether systemd started this process, of a unit.
func mainOfUnit() bool { return os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) }

// wholeIDs reports whether root here can map the ids that containers get: in a
// user namespace of one id it can't, and has no more rights than any user.
func wholeIDs() bool {
	data, err := kvfile.ReadFile("/proc/self/uid_map")
	if err != nil {
		return false
	}
	for _, line := range strings.Split(string(data), "\n") {
		f := strings.Fields(line)
		if len(f) != 3 {
			continue
		}
		start, _ := strconv.ParseUint(f[0], 10, 64)
		count, _ := strconv.ParseUint(f[2], 10, 64)
		if start <= store.IDsFirst && start+count >= store.IDsLast {
			return true
		}
	}
	return false
}

func boundingSet() (set capSet) {
	for n := range capNames { // asking for each one is quicker than reading /proc/self/status once
		if in, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, uintptr(n), 0, 0, 0); err == nil && in == 1 {
			set |= 1 << n
		}
	}
	return set
}

// statusLine returns one value of /proc/PID/status.
func statusLine(pid, key string) (string, error) {
	data, err := kvfile.ReadFile("/proc/" + pid + "/status")
	if err != nil {
		return "", err
	}
	for _, line := range strings.Split(string(data), "\n") {
		if rest, ok := strings.CutPrefix(line, key+":"); ok {
			return strings.TrimSpace(rest), nil
		}
	}
	return "", os.ErrNotExist
}

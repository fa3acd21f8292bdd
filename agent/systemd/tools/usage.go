package tools

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/machine/usagehistory"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// CgroupRoot is where cgroups are: those of v2 there or in unified, those of v1
// each below its controller's name.
const CgroupRoot = "/sys/fs/cgroup"

// MachineUsage is Usage without the units.
func (t *Runner) MachineUsage() (api.Usage, error) {
	u, err := machineUsage("/proc")
	if err != nil {
		return u, fmt.Errorf("read the machine's resource usage: %w", err)
	}
	u.Disks = disksUsage("/")
	return u, nil
}

// Usage reads what this machine's units use from their cgroups: systemd would have to be
// asked for each unit separately.
func (t *Runner) Usage(ctx context.Context) (api.Usage, error) {
	u, err := t.MachineUsage()
	if err != nil {
		return u, err
	}
	restarts, root := t.Restarts(), unifiedRoot()
	err = walkUnits(ctx, root, restarts, func(name unit.Name, path string) {
		used, _ := cgroupUsage(root, path)
		used.Unit, used.Restarts = name, restarts[name]
		u.Units = append(u.Units, used)
	})
	slices.SortFunc(u.Units, func(a, b api.UnitUsage) int { return strings.Compare(string(a.Unit), string(b.Unit)) })
	return u, err
}

// Readings is [usagehistory.Config.Read].
func (t *Runner) Readings(ctx context.Context) (running map[unit.Name]usagehistory.Reading, hasUnits bool, err error) {
	units, root := t.Restarts(), unifiedRoot()
	if len(units) == 0 {
		return nil, false, nil
	}
	running = map[unit.Name]usagehistory.Reading{}
	err = walkUnits(ctx, root, units, func(name unit.Name, path string) {
		var before, after syscall.Stat_t // the counter must be that of this cgroup, also during a restart
		err := syscall.Stat(root+path, &before)
		used, counted := cgroupUsage(root, path)
		if err == nil && counted && syscall.Stat(root+path, &after) == nil && before.Ino == after.Ino {
			running[name] = usagehistory.Reading{Cgroup: after.Ino, CPU: used.CPU, Memory: used.Memory}
		}
	})
	return running, true, err
}

func unifiedRoot() string {
	if _, err := os.Stat(CgroupRoot + "/unified"); err == nil {
		return CgroupRoot + "/unified"
	}
	return CgroupRoot
}

// walkUnits calls visit for each of the units that has a cgroup, with its path below root.
func walkUnits(ctx context.Context, root string, units map[unit.Name]uint32, visit func(name unit.Name, path string)) error {
	return filepath.WalkDir(root, func(dir string, entry fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, fs.ErrNotExist): // it has just ended
			return nil
		case err != nil:
			return err
		case !entry.IsDir():
			return nil
		}
		if _, ours := units[unit.Name(entry.Name())]; ours {
			visit(unit.Name(entry.Name()), strings.TrimPrefix(dir, root))
			return filepath.SkipDir
		}
		if kind := filepath.Ext(dir); kind == ".service" || kind == ".scope" {
			return filepath.SkipDir // another systemd in there may have units of the same names
		}
		return nil
	})
}

// cgroupUsage reads what a cgroup uses; what isn't counted there is 0.
func cgroupUsage(root, path string) (u api.UnitUsage, hasCPU bool) {
	stat, _ := os.ReadFile(filepath.Join(root, path, "cpu.stat"))
	micros, hasCPU := Counter(string(stat), "usage_usec")
	u.CPU = time.Duration(micros) * time.Microsecond
	number := func(files ...string) uint64 {
		for _, file := range files {
			text, err := os.ReadFile(file)
			if value, wrong := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && wrong == nil {
				return value
			}
		}
		return 0
	}
	u.Memory = number(filepath.Join(root, path, "memory.current"), filepath.Join(CgroupRoot, "memory", path, "memory.usage_in_bytes"))
	u.Tasks = int(number(filepath.Join(root, path, "pids.current"), filepath.Join(CgroupRoot, "pids", path, "pids.current")))
	return u, hasCPU
}

// machineUsage reads what everything on the machine uses together.
func machineUsage(proc string) (u api.Usage, err error) {
	uptime, err1 := os.ReadFile(proc + "/uptime")
	stat, err2 := os.ReadFile(proc + "/stat")
	memory, err3 := os.ReadFile(proc + "/meminfo")
	if err := errors.Join(err1, err2, err3); err != nil {
		return u, err
	}
	up, _, _ := strings.Cut(string(uptime), " ")
	seconds, err := strconv.ParseFloat(up, 64)
	if err != nil {
		return u, err
	}
	u.Uptime = time.Duration(seconds * float64(time.Second))
	u.CPUs = runtime.NumCPU()
	cpu, _, _ := strings.Cut(string(stat), "\n")
	for i, text := range strings.Fields(cpu) {
		const idle, waiting, guest = 4, 5, 9 // guests' time is already included in user time
		ticks, err := strconv.ParseUint(text, 10, 64)
		if err == nil && i != idle && i != waiting && i < guest {
			u.CPU += time.Duration(ticks) * (time.Second / 100) // of which the kernel has 100 a second for programs
		}
	}
	total, _ := Counter(string(memory), "MemTotal:")
	available, _ := Counter(string(memory), "MemAvailable:")
	u.MemoryTotal, u.Memory = total<<10, (total-available)<<10
	return u, nil
}

// Counter is the number after a name at the beginning of a line.
func Counter(text, name string) (uint64, bool) {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == name {
			value, err := strconv.ParseUint(f[1], 10, 64)
			return value, err == nil
		}
	}
	return 0, false
}

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/run"
)

// isolation converts what the container may do, and what it shares.
func (s *service) isolation() {
	s.each("cap_add", "cap-add", s.CapAdd...)
	s.each("cap_drop", "cap-drop", s.CapDrop...)
	for _, option := range s.SecurityOpt {
		s.flags(s.item("security_opt", option), "security-opt="+s.withProfile(option))
	}
	s.defaultPrivileges()
	s.each("userns_mode", "userns", s.UserNSMode)
	s.each("uts", "uts", s.Uts)
	s.each("cgroup", "cgroupns", s.Cgroup)
	if s.Pid != "" {
		s.p.fail(s.at("pid"), "each container has its own processes", "remove it, or run a monitor of the machine as a plain service with Global=yes")
	}
	if name, ok := strings.CutPrefix(s.Ipc, types.ServicePrefix); ok {
		s.each("ipc", "ipc", "container:systemd-"+s.host(s.at("ipc"), name))
		s.set(s.at("ipc"), "Unit", "Requires", s.host(s.at("ipc"), name)+".service")
	} else {
		s.each("ipc", "ipc", s.Ipc)
	}
	s.pairs("sysctls", "sysctl", s.Sysctls)
	s.devices()
}

// host returns the unit of a service whose namespace this one joins.
func (s *service) host(at compose.Place, name string) string {
	other := s.p.service(name)
	if other == nil || other.replicas > 1 {
		s.p.fail(at, name+" is not a service with one replica", "name one that is")
		return s.stem
	}
	return other.stem
}

// withProfile lets the seccomp profile that an option names travel with the unit.
func (s *service) withProfile(option string) string {
	file, ok := strings.CutPrefix(strings.Replace(option, ":", "=", 1), "seccomp=")
	if !ok || file == "unconfined" {
		return option
	}
	f, err := paths.ReadAs(s.p.Abs(file), file)
	if err != nil {
		what, fix := suggest.Split(err)
		s.p.fail(s.item("security_opt", option), what, fix)
	}
	f.Path = "compose.seccomp." + paths.Slug(file)
	s.p.files[f.Path] = f
	return "seccomp=./" + f.Path
}

func (s *service) devices() {
	for _, d := range s.Devices {
		device := d.Source
		if strings.HasPrefix(device, "/") && (cmp.Or(d.Target, device) != device || cmp.Or(d.Permissions, "rwm") != "rwm") {
			device += ":" + cmp.Or(d.Target, device) + ":" + cmp.Or(d.Permissions, "rwm")
		}
		s.flags(s.item("devices", d.Source), "device="+device)
	}
	for _, request := range s.Gpus {
		s.gpus(s.at("gpus"), request)
	}
	reserved := cmp.Or(s.Deploy.Resources.Reservations, &types.Resource{}).Devices
	for _, request := range reserved {
		at := s.at("deploy.resources.reservations.devices")
		if request.Driver != "cdi" && request.Driver != "nvidia" && !slices.Contains(request.Capabilities, "gpu") {
			s.p.fail(at, "only GPUs and CDI devices can be reserved", "write capabilities: [gpu], or name the device in devices")
		}
		s.gpus(at, request)
	}
	switch {
	case s.Runtime == "nvidia" && len(reserved)+len(s.Gpus) == 0: // that runtime reads this variable
		request := types.DeviceRequest{Count: -1}
		if visible := s.Environment["NVIDIA_VISIBLE_DEVICES"]; visible != nil && *visible != "all" {
			request.IDs = strings.Split(*visible, ",")
		}
		s.gpus(s.at("runtime"), request)
	case !slices.Contains([]string{"", "nvidia", "runc", "crun"}, s.Runtime):
		s.p.fail(s.at("runtime"), "containers run with nsrun, not with "+s.Runtime, "remove it, if the image has a Linux program that needs no further sandbox")
	}
}

// gpus adds the devices of a request, by their CDI names.
func (s *service) gpus(at compose.Place, request types.DeviceRequest) {
	value := "all"
	if len(request.IDs) > 0 {
		value = `"device=` + strings.Join(request.IDs, ",") + `"`
	} else if request.Count > 0 {
		value = number(request.Count)
	}
	if request.Driver != "" {
		value += ",driver=" + request.Driver
	}
	names, err := run.GPUDevices(value)
	if request.Driver == "cdi" {
		names, err = request.IDs, nil
	}
	if err != nil {
		what, fix := suggest.Split(err)
		s.p.fail(at, what, cmp.Or(fix, "name the device in devices, as in nvidia.com/gpu=all"))
	}
	for _, name := range names {
		s.flags(at, "device="+name)
	}
	if len(request.Options) > 0 {
		s.p.warn(at, "options has no effect", "the machine's CDI file says what a device needs")
	}
}

// resources converts limits and reservations.
func (s *service) resources() {
	limits, reserved := cmp.Or(s.Deploy.Resources.Limits, &types.Resource{}), cmp.Or(s.Deploy.Resources.Reservations, &types.Resource{})
	s.unused("deploy.resources.limits", otherKeys(limits, "cpus memory pids"))
	s.unused("deploy.resources.reservations", otherKeys(reserved, "cpus memory devices"))
	either := func(flag, key, value, limitKey, limit string) {
		if value == "" {
			key, value = "deploy.resources."+limitKey, limit
		}
		s.each(key, flag, value)
	}
	if memory := number(cmp.Or(s.MemLimit, limits.MemoryBytes)); s.MemSwapLimit != 0 && memory != "" {
		s.flags(s.at("memswap_limit"), "memory="+memory, "memory-swap="+number(s.MemSwapLimit))
	} else if either("memory", "mem_limit", number(s.MemLimit), "limits.memory", memory); s.MemSwapLimit != 0 {
		s.p.noEffect(s.at("memswap_limit"), "it needs mem_limit")
	}
	either("memory-reservation", "mem_reservation", number(s.MemReservation), "reservations.memory", number(reserved.MemoryBytes))
	either("cpus", "cpus", number(s.CPUS), "limits.cpus", number(limits.NanoCPUs))
	either("pids-limit", "pids_limit", number(s.PidsLimit), "limits.pids", number(limits.Pids))
	if requests := strings.TrimSpace(option("cpu", number(reserved.NanoCPUs)) + " " + option("memory", number(cmp.Or(s.MemReservation, reserved.MemoryBytes)))); requests != "" {
		s.set(s.at("deploy.resources.reservations"), cluster, "Requests", requests)
	}
	if cmp.Or(number(s.MemLimit), number(limits.MemoryBytes), number(s.CPUS), number(limits.NanoCPUs), number(s.CPUQuota), number(s.PidsLimit), number(limits.Pids)) != "" {
		s.set(s.place, unit.ComposeSection, "Reserve", "requests")
	}
	if s.CPUQuota > 0 {
		s.flags(s.at("cpu_quota"), "cpu-quota="+number(s.CPUQuota), "cpu-period="+cmp.Or(number(s.CPUPeriod), "0"))
	} else if s.CPUPeriod != 0 {
		s.p.noEffect(s.at("cpu_period"), "it needs cpu_quota")
	}
	s.each("cpu_shares", "cpu-shares", number(s.CPUShares))
	s.each("cpuset", "cpuset-cpus", s.CPUSet)
	if s.CPUSet != "" {
		s.p.warn(s.at("cpuset"), "it has no effect on a machine with cgroup v1", "there, limit the service with cpus")
	}
	s.each("oom_score_adj", "oom-score-adj", number(s.OomScoreAdj))
	for _, name := range slices.Sorted(maps.Keys(s.Ulimits)) {
		u := s.Ulimits[name]
		s.flags(s.at("ulimits", name), fmt.Sprintf("ulimit=%s=%d:%d", name, cmp.Or(u.Single, u.Soft), cmp.Or(u.Single, u.Hard)))
	}
	s.blockIO(cmp.Or(s.BlkioConfig, &types.BlkioConfig{}))
}

func (s *service) blockIO(c *types.BlkioConfig) {
	s.each("blkio_config", "blkio-weight", number(c.Weight))
	for _, d := range c.WeightDevice {
		s.each("blkio_config", "blkio-weight-device", d.Path+":"+number(d.Weight))
	}
	limits := map[string][]types.ThrottleDevice{"read-bps": c.DeviceReadBps, "read-iops": c.DeviceReadIOps, "write-bps": c.DeviceWriteBps, "write-iops": c.DeviceWriteIOps}
	for _, flag := range slices.Sorted(maps.Keys(limits)) {
		for _, d := range limits[flag] {
			s.each("blkio_config", "device-"+flag, d.Path+":"+number(d.Rate))
		}
	}
}

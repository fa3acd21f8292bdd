package unit

import (
	"path"
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
)

// Devices are the devices without which the containers of the unit n can't start, sorted: paths and
// CDI names. Those that only the machine can expand are left out.
func (f *File) Devices(n Name) (devices []string) {
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			program, args := startsContainer(v.Text)
			flagsOf(args, func(flag *docker.Flag, g docker.Given) {
				// The real docker finds GPUs without CDI.
				if flag == nil || flag.Name != "device" && (flag.Name != "gpus" || program == "docker") {
					return
				}
				if value, err := n.Expand(g.Value); err == nil && !strings.Contains(value, "$") {
					devices = append(devices, devicesIn(flag.Name, value)...)
				}
			})
		}
	}
	devices = slices.DeleteFunc(devices, func(device string) bool { return len(device) > hostPathBytesMax })
	slices.Sort(devices)
	return slices.Compact(devices)
}

// devicesIn reads a value of --device or --gpus. One that is wrong is reported by Check.
func devicesIn(flag, value string) []string {
	source, _, _ := strings.Cut(value, ":")
	switch {
	case flag == "gpus":
		names, _ := docker.GPUDevices(value)
		return names
	case docker.IsCDIName(value):
		return []string{value}
	case strings.HasPrefix(source, "/dev/") && checkHostPath(source) == nil:
		return []string{path.Clean(source)}
	}
	return nil
}

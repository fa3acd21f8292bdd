package functional

import (
	"strings"
	"testing"
)

// gpuFile has the shape of what nvidia-ctk cdi generate writes; the machines have no GPU.
const gpuFile = `cdiVersion: 0.5.0
kind: nvidia.com/gpu
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  mounts: [{hostPath: /run/cdi/libcuda.so.575, containerPath: /usr/lib/libcuda.so.575, options: [ro, nosuid, nodev, bind]}]
  hooks:
  - {hookName: createContainer, path: /bin/sh, args: [sh, /run/cdi/hook]}
  - {hookName: poststart, path: /bin/touch, args: [touch, /run/cdi/started]}
  - {hookName: poststop, path: /bin/touch, args: [touch, /run/cdi/stopped]}
devices:
- {name: all, containerEdits: {deviceNodes: [{path: /dev/nvidia0, hostPath: /dev/zero}]}}
- {name: "0", containerEdits: {hooks: [{hookName: createContainer, path: /bin/sh, args: [sh, -c, "echo no driver; exit 3"]}]}}
`

// gpuHook finds the container's root as NVIDIA's hooks do.
const gpuHook = `bundle=$(sed 's/.*"bundle":"\([^"]*\)".*/\1/')
root=$(sed 's/.*"path":"\([^"]*\)".*/\1/' "$bundle/config.json")
ln -s libcuda.so.575 "$root/usr/lib/libcuda.so.1"
`

const gpuUnit = `[Container]
Image=busybox
RunInit=yes
AddDevice=nvidia.com/gpu=all
Exec=sh -c 'echo has $$NVIDIA_VISIBLE_DEVICES /dev/nvidia* $$(cat /usr/lib/libcuda.so.1) $$(stat -c %%u /usr/lib/libcuda.so.1); exec sleep infinity'
`

func TestCDIDevices(t *testing.T) {
	c := clusterPool.cluster(t)
	const name = "gpu.service"
	defer c.must("m1", "rm", "-rf", "/run/cdi")
	c.destroyed(name, "gpu-broken.service")
	c.must("m1", "sh", "-ec", `mkdir -p /run/cdi; cd /run/cdi; echo cuda >libcuda.so.575; printf %s "$1" >hook; printf %s "$2" >nvidia.yaml`, "sh", gpuHook, gpuFile)
	const onM1 = "[X-Cluster]\nMachineMetadata=hostname=m1\n"
	c.ctl("start", c.file("gpu.container", gpuUnit+onM1))
	c.says("m1", name, "has void /dev/nvidia0 cuda 0")
	c.must("m1", "nsrun", "exec", "systemd-gpu", "sh", "-c", "test -c /dev/nvidia0 && ! test -e /run/cdi")
	c.ctl("stop", name)
	c.eventually("the hooks have run, and the bundle is gone", soon, func() (string, bool) {
		seen := c.must("m1", "find", "/run/cdi", "/run/nsrun-bundles", "-mindepth", "1")
		return seen, strings.Contains(seen, "started") && strings.Contains(seen, "stopped") && !strings.Contains(seen, "bundles")
	})

	broken := c.file("gpu-broken.container", strings.Replace(gpuUnit, "AddDevice=nvidia.com/gpu=all", "PodmanArgs=--gpus 1", 1)+onM1)
	c.refused(1, []string{"gpu-broken.service"}, "start", broken)
	c.says("m1", "gpu-broken.service", `createContainer hook /bin/sh: exit code 3; its output: "no driver"`)
}

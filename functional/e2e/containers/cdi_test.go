package containers

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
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
- {name: all, containerEdits: {deviceNodes: [{path: /dev/nvidia0, hostPath: /dev/zero}, {path: /dev/dri/card1}]}}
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

// gpuProject names one of the GPU's nodes twice, as the files of media servers do.
const gpuProject = `name: ai
services:
  model:
    image: busybox
    init: true
    network_mode: none
    devices: [/dev/dri]
    command: sh -c 'echo has $$NVIDIA_VISIBLE_DEVICES /dev/nvidia* /dev/dri/* $$(cat /usr/lib/libcuda.so.1); exec sleep infinity'
    deploy: {resources: {reservations: {devices: [{driver: nvidia, count: all, capabilities: [gpu]}]}}}
`

func TestCDIDevices(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "gpu.service"
	defer c.Must("m1", "rm", "-rf", "/run/cdi", "/dev/dri")
	c.Destroyed(name, "gpu-broken.service")
	c.Must("m1", "sh", "-ec", `mkdir -p /run/cdi /dev/dri; mknod -m 660 /dev/dri/card0 c 1 5; mknod -m 660 /dev/dri/card1 c 1 5
		cd /run/cdi; echo cuda >libcuda.so.575; printf %s "$1" >hook; printf %s "$2" >nvidia.yaml`, "sh", gpuHook, gpuFile)
	c.Ctl("start", c.File("gpu.container", gpuUnit))
	c.Says("m1", name, "has void /dev/nvidia0 cuda 0")
	c.Must("m1", "nsrun", "exec", "systemd-gpu", "sh", "-c", "test -c /dev/nvidia0 && ! test -e /run/cdi")
	c.Ctl("stop", name)
	c.Eventually("the hooks have run, and the bundle is gone", cluster.Soon, func() (string, bool) {
		seen := c.Must("m1", "find", "/run/cdi", "/run/nsrun-bundles", "-mindepth", "1")
		return seen, strings.Contains(seen, "started") && strings.Contains(seen, "stopped") && !strings.Contains(seen, "bundles")
	})

	broken := c.File("gpu-broken.container", strings.Replace(gpuUnit, "AddDevice=nvidia.com/gpu=all", "PodmanArgs=--gpus 1", 1))
	c.Refused(1, []string{"gpu-broken.service"}, "start", broken)
	c.Says("m1", "gpu-broken.service", `createContainer hook /bin/sh: exit code 3; its output: "no driver"`)

	defer c.Try("destroy", "--set", "ai")
	c.Ctl("apply", "--yes", c.File("compose.yaml", gpuProject))
	c.Says("m1", "ai-model.service", "has void /dev/nvidia0 /dev/dri/card0 /dev/dri/card1 cuda")
	if said := c.Ctl("explain", "ai-model"); !strings.Contains(said, "has no nvidia.com/gpu=all, which is on m1") {
		t.Errorf("explain does not say who has the GPU:\n%s", said)
	}
}

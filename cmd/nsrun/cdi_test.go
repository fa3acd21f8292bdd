package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// gpuFile has the shape of what nvidia-ctk cdi generate writes. DIR is the test's directory.
const gpuFile = `cdiVersion: 0.7.0
kind: nvidia.com/gpu
containerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  deviceNodes: [{path: /dev/nvidiactl, hostPath: /dev/null, major: 1, minor: 3, fileMode: 438, permissions: rwm}]
  mounts: [{hostPath: DIR/libcuda.so.575, containerPath: /usr/lib/libcuda.so.575, options: [ro, nosuid, nodev, rbind, rprivate]}]
  hooks:
  - {hookName: createContainer, path: DIR/hook, args: [nvidia-cdi-hook, create-symlinks]}
devices:
- name: "0"
  containerEdits: {deviceNodes: [{path: /dev/nvidia0, hostPath: /dev/zero}]}
- name: "1"
  containerEdits: {additionalGids: [44], deviceNodes: [{path: /dev/dri/card1, hostPath: /dev/zero, gid: 44, fileMode: 432}]}
- name: stages
  containerEdits:
    hooks:
    - {hookName: poststop, path: DIR/hook, args: [hook, log, poststop]}
    - {hookName: poststart, path: DIR/hook, args: [hook, log, poststart]}
    - {hookName: startContainer, path: /bin/busybox, args: [sh, -c, 'echo $(id -u) $V $(grep -E "^(CapEff|Seccomp):" /proc/self/status) $(ls /proc/1/fd 2>&-) >/dev/shm/started'], env: [V=set, PATH=/bin]}
    - {hookName: createRuntime, path: DIR/hook, args: [hook, log, createRuntime]}
    - {hookName: prestart, path: DIR/hook, args: [hook, log, prestart]}
- name: fails
  containerEdits:
    hooks:
    - {hookName: createContainer, path: DIR/hook, args: [hook, fail, --flag]}
    - {hookName: poststop, path: DIR/hook, args: [hook, log, poststop]}
- name: hangs
  containerEdits: {hooks: [{hookName: createRuntime, path: DIR/hook, args: [hook, hang], timeout: 1}]}
- name: late
  containerEdits: {hooks: [{hookName: poststart, path: DIR/hook, args: [hook, fail]}]}
- name: absent
  containerEdits: {hooks: [{hookName: createContainer, path: /no/such/hook}]}
`

// gpuHook does what NVIDIA's hooks do: it finds the root through the state and the bundle, changes
// files and mounts in it, and pivots to it in namespaces of its own.
const gpuHook = `#!/bin/sh -e
state=$(cat)
field() { sed "s/.*\"$1\":\"\([^\"]*\)\".*/\1/"; }
root=$(field path <"$(echo "$state" | field bundle)/config.json")
case $1 in
create-symlinks)
	ln -sf libcuda.so.575 "$root/usr/lib/libcuda.so.1"
	mount --bind "$root/usr/lib/libcuda.so.575" "$root/proc/version"
	unshare -mpf sh -ec "mount -t proc proc $root/proc; cd $root; busybox pivot_root . .; ./bin/cat usr/lib/libcuda.so.1 >ld.so.cache";;
log) echo "$2 $(echo "$state" | field status)" >>DIR/log;;
fail) echo no driver >&2; exit 3;;
hang) echo waiting; exec sleep 1000;;
esac
`

// withGPUs returns a manager whose nsrun has a /run of its own, with CDI files, and their directory.
func withGPUs(t *testing.T) (*manager, string) {
	m := newManager(t)
	dir, err := os.MkdirTemp("", "cdi") // the container's root must be able to enter it
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o755))
	buildAs(t, dir+"/nsrun", ".")
	buildAs(t, dir+"/nsrun-device", "../nsrun-device")
	for file, text := range map[string]string{
		dir + "/nvidia.yaml": gpuFile, dir + "/hook": gpuHook, dir + "/libcuda.so.575": "cuda\n",
		m.dir + "/nsrun": `#!/bin/sh
exec unshare -m sh -ec 'mount -t tmpfs run /run; mkdir /run/cdi; cp DIR/*.yaml /run/cdi; code=0; DIR/nsrun "$@" || code=$?; [ ! -d /run/nsrun-bundles ] || ls /run/nsrun-bundles; exit $code' sh "$@"`,
	} {
		must(t, os.WriteFile(file, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o755))
	}
	return m, dir
}

func TestCDIDevices(t *testing.T) {
	m, dir := withGPUs(t)
	const driver = "echo $NVIDIA_VISIBLE_DEVICES /dev/nvidia*; cat /usr/lib/libcuda.so.1 /ld.so.cache /proc/version; ls /../etc/os-release 2>&- || true"
	const hasDriver = "void /dev/nvidia0 /dev/nvidiactl\ncuda\ncuda\ncuda\n"
	for _, row := range []struct{ name, flags, script, want string }{
		{"nodes, mounts, variables and hooks", "--gpus=1 -e NVIDIA_VISIBLE_DEVICES=all", driver, hasDriver},
		{"without a user namespace", "--device=nvidia.com/gpu=0 --userns=host", driver, hasDriver},
		{"hooks come before the root is read-only", "--gpus=device=0 --read-only --init", driver, hasDriver},
		{"a mount is read-only", "--gpus=1", "touch /usr/lib/libcuda.so.1 2>&- || echo refused", "refused\n"},
		{"a group opens a node", "--gpus=2 -u 7:7", "id -G; stat -c %a:%g /dev/dri/card1; : </dev/dri/card1", "7 44\n660:44\n"},
		{"the same without a user namespace", "--gpus=2 -u 7:7 --userns=host", "stat -c %a:%g /dev/dri/card1; : >/dev/dri/card1", "660:44\n"},
		{"a node is also named by its path", "--gpus=1 --device=/dev/zero:/dev/nvidia0", driver, hasDriver},
		{"with a terminal", "--gpus=1 --tty", "cat /ld.so.cache", "cuda\r\n"},
		{"an optional device", "--device=-a.com/b=c", "echo runs", "runs\n"},
		{"a startContainer hook is confined", "--gpus=device=stages -u 7", "cat /dev/shm/started", "7 set CapEff: 0000000000000000 Seccomp: 2\n"},
	} {
		must(t, os.RemoveAll(filepath.Join(m.dir, "root/ld.so.cache")))
		if out, code := m.nsrun(m.run(append(strings.Fields(row.flags), "--rm", "sh", "-c", row.script)...)...); code != 0 || out != row.want {
			t.Errorf("%s: exit %d: %q, want %q", row.name, code, out, row.want)
		}
	}
	if log, _ := os.ReadFile(dir + "/log"); string(log) != "prestart creating\ncreateRuntime creating\npoststart running\npoststop stopped\n" {
		t.Errorf("the hooks ran as %q", log)
	}

	must(t, os.WriteFile(dir+"/other.yaml", []byte("kind: ["), 0o644))
	if out, code := m.nsrun(m.run("--rm", "--gpus=1", "true")...); code != 0 || !strings.Contains(out, "cdi/other.yaml") {
		t.Errorf("a broken file of another vendor: exit %d: %s", code, out)
	}
}

func TestCDIFailures(t *testing.T) {
	m, dir := withGPUs(t)
	for device, want := range map[string]string{
		"fails":  "createContainer hook " + dir + `/hook fail: exit code 3; its output: "no driver"`,
		"hangs":  "createRuntime hook " + dir + `/hook hang: it did not end in 1s; its output: "waiting"`,
		"late":   "poststart hook " + dir + "/hook fail: exit code 3",
		"absent": "/no/such/hook: no such file or directory",
		"7":      "nvidia.com/gpu=0, nvidia.com/gpu=1",
	} {
		out, code := m.nsrun(m.run("--gpus=device="+device, "sleep", "1000")...)
		if code != 125 || !strings.Contains(out, want) || strings.Count(out, "\n") != 1 {
			t.Errorf("%s: exit %d: %s\nwant 125 and one line with %s", device, code, out, want)
		}
	}
	if log, _ := os.ReadFile(dir + "/log"); string(log) != "poststop stopped\n" {
		t.Errorf("after a failed start the hooks ran as %q", log)
	}
	if out, _ := m.nsrun("ps", "-aq"); out != "" {
		t.Errorf("containers are left: %s", out)
	}
}

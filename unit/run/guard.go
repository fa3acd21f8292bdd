package run

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// controlPaths are the sockets, and the directories that hold them, by which a
// container would control the machine: ours, systemd's, D-Bus' and those of other
// runtimes and package managers.
var controlPaths = []string{
	"/run/clusterd", "/run/clusterd-lab", "/run/nsrun", "/var/lib/clusterd", "/var/lib/nsrun",
	"/run/dbus", "/run/systemd", "/run/initctl",
	"/run/buildkit", "/run/containerd", "/run/crio", "/run/docker", "/run/docker.sock", "/run/podman",
	"/run/libvirt", "/run/snapd.socket", "/run/incus", "/run/lxd", "/run/lxd.socket",
	"/var/lib/docker", "/var/lib/incus", "/var/lib/lxd", "/var/snap/lxd",
}

// userControl are the parts of a user's /run/user/UID that control that user's things.
var userControl = []string{"bus", "systemd", "podman", "docker", "docker.sock", "containerd"}

// CheckSource refuses directories and sockets of the machine that would let a
// container out. Only the machine knows where links lead, so it checks again.
func CheckSource(source string) error {
	clean := path.Clean(source)
	if rest, ok := strings.CutPrefix(clean, "/var/run"); ok && (rest == "" || rest[0] == '/') {
		clean = "/run" + rest
	}
	if rest, ok := strings.CutPrefix(clean, "/var/lib/nsrun/volumes/"); ok && rest != "" {
		return nil // a named volume
	}
	if rest, ok := strings.CutPrefix(clean, "/var/lib/nsrun/pool/"); ok {
		if part := strings.Split(rest, "/"); len(part) > 2 && part[1] == "live" || len(part) > 3 && part[1] == "backup" && part[2] == "restored" {
			return nil // a replicated one, or its backup during a check
		}
	}
	for _, c := range controlPaths {
		if clean == c || strings.HasPrefix(clean, c+"/") || clean == "/" || strings.HasPrefix(c, clean+"/") {
			return suggest.Fix(fmt.Sprintf("%s: would give the container %s, which gives root access to this machine", source, c), "bind only the directory that it needs")
		}
	}
	if rest, ok := strings.CutPrefix(clean, "/run/user"); ok && (rest == "" || rest[0] == '/') {
		part := strings.Split(rest, "/") // "", UID, what is there
		if len(part) < 3 || slices.Contains(userControl, part[2]) {
			return suggest.Fix(fmt.Sprintf("%s: would give the container sockets by which it could act as a user of this machine", source), "bind only the directory that it needs")
		}
	}
	return nil
}

// CheckTarget keeps mounts away from what the container's safety depends on.
func CheckTarget(target string) error {
	if !path.IsAbs(target) {
		return suggest.Fix(fmt.Sprintf("%s: a path in the container must begin with a slash", target), "write /DIR")
	}
	clean := path.Clean(target)
	for _, own := range []string{"/proc", "/sys"} {
		if clean == own || strings.HasPrefix(clean, own+"/") {
			return suggest.Fix(fmt.Sprintf("%s: %s is reserved in the container", target, own), "choose another path")
		}
	}
	if clean == "/" || clean == "/dev" {
		return suggest.Fix(fmt.Sprintf("%s: can't be mounted over", target), "choose a directory below it")
	}
	return nil
}

// CheckBound is [CheckTarget] for what is bound from the machine. One thing may cover the
// container's own: all of /sys, read-only, which monitors such as cAdvisor are given.
func CheckBound(source, target string, readOnly bool) error {
	if readOnly && path.Clean(source) == "/sys" && path.Clean(target) == "/sys" {
		return nil
	}
	return CheckTarget(target)
}

// ownDevices are what each container has in /dev besides its devices.
var ownDevices = []string{"core", "fd", "mqueue", "notify", "ptmx", "pts", "shm", "stderr", "stdin", "stdout"}

// OwnDevice returns which of those a device would cover, or be inside.
func OwnDevice(target string) string {
	rest, ok := strings.CutPrefix(path.Clean(target), "/dev/")
	if top, _, _ := strings.Cut(rest, "/"); ok && slices.Contains(ownDevices, top) {
		return "/dev/" + top
	}
	return ""
}

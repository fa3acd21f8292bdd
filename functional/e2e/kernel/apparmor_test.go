//test:inside TestKernelOfDebian12 TestKernelOfDebian13
package kernel

import (
	"os"
	"strings"
	"testing"
)

// onRootfs begins a container on the guest itself. Its busybox is also at the path of tcpdump, for
// which Debian has a profile.
const onRootfs = "nsrun run --rm --network none --rootfs /srv/rootfs:O "

const rootfs = `mkdir -p /srv/rootfs/bin /srv/rootfs/usr/bin /srv/rootfs/config /srv/rootfs/mnt; cd /srv/rootfs
cp /bin/busybox bin/; cp /bin/busybox usr/bin/tcpdump; chroot . /bin/busybox --install -s /bin
echo the settings >config/own`

// readsOwnFile runs busybox's cat under the path of tcpdump.
const readsOwnFile = ` sh -c 'exec -a cat /usr/bin/tcpdump /config/own'`

// TestAppArmor runs on the guest itself, because lab machines load no profile.
func TestAppArmor(t *testing.T) {
	run(t, server, "apt-get -qq update; DEBIAN_FRONTEND=noninteractive apt-get install -y tcpdump")
	run(t, server, "grep -x 'tcpdump (enforce)' /sys/kernel/security/apparmor/profiles")
	run(t, server, rootfs)
	t.Run("the machine's profile breaks an unconfined container", func(t *testing.T) {
		out, _ := try(t, server, onRootfs+"--security-opt apparmor=unconfined"+readsOwnFile)
		if !strings.Contains(out, "Permission denied") {
			t.Errorf("got %q, so the other cases prove nothing", out)
		}
	})
	t.Run("profiles", testProfiles)

	// Ubuntu sets this. Linux 6.1 does not have it.
	const restriction = "/proc/sys/kernel/apparmor_restrict_unprivileged_unconfined"
	if _, err := os.Stat(restriction); err == nil {
		run(t, server, "echo 1 >"+restriction)
		defer run(t, server, "echo 0 >"+restriction)
		t.Run("profiles with Ubuntu's restriction", testProfiles)
	}
}

func testProfiles(t *testing.T) {
	const label = " cat /proc/self/attr/current"
	const mounts = " sh -c 'mount -t tmpfs none /mnt && echo mounted'"
	for _, c := range []struct{ arguments, want string }{
		{label, "nsrun-default (enforce)"},
		{"--init" + label, "nsrun-default (enforce)"},
		{"--cap-add SYS_ADMIN" + label, "nsrun-permissive (enforce)"},
		{readsOwnFile, "the settings"},
		{"--init --user 1000" + readsOwnFile, "the settings"},
		{"--userns auto" + readsOwnFile, "the settings"},
		{"--security-opt no-new-privileges" + readsOwnFile, "the settings"},
		{"--cap-add SYS_ADMIN" + readsOwnFile, "the settings"},
		{"--cap-add SYS_ADMIN" + mounts, "mounted"},
		{"--security-opt seccomp=unconfined unshare -Urm" + mounts, "mounted"},
		{"--sysctl kernel.shmmax=123456789 cat /proc/sys/kernel/shmmax", "123456789"},
		{"--cap-add NET_RAW sh -c 'ping -c 1 127.0.0.1 >/dev/null && echo answered'", "answered"},
	} {
		if got, _ := try(t, server, onRootfs+c.arguments); got != c.want {
			t.Errorf("nsrun run %s: got %q, want %q", c.arguments, got, c.want)
		}
	}
	if out, code := try(t, server, onRootfs+"--cap-add SYS_ADMIN --security-opt apparmor=nsrun-default"+mounts); code == 0 {
		t.Errorf("the default profile allows a mount: %s", out)
	}

	run(t, server, "systemd-run --collect --unit confined --service-type notify "+onRootfs+"--name confined --init sleep 1000")
	defer run(t, server, "systemctl stop confined")
	for command, want := range map[string]string{label: "nsrun-default (enforce)", readsOwnFile: "the settings"} {
		if got, _ := try(t, server, "nsrun exec confined"+command); got != want {
			t.Errorf("nsrun exec%s: got %q, want %q", command, got, want)
		}
	}
}

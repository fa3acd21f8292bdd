package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const machineAdd = "clusterctl machine add --yes "

// answers runs a line as ann, which must end with a code and print some texts.
func (f *fresh) answers(line string, code int, texts ...string) {
	f.Helper()
	r := f.tries(line + " 2>&1")
	f.Logf("laptop$ %s\n%s", line, r.stdout)
	if r.code != code {
		f.Fatalf("exit code %d, want %d", r.code, code)
	}
	for _, text := range texts {
		if !strings.Contains(r.stdout, text) {
			f.Fatalf("the output lacks %q", text)
		}
	}
}

// killAt kills machine add and its ssh processes when a step has begun, and perhaps ended.
const killAt = `step=$1; shift; rm -f progress; mkfifo progress
setsid clusterctl machine add --yes "$@" >/dev/null 2>progress &
while read -r line; do
	echo "$line"
	case $line in *"$step"*) sleep 0.1; kill -KILL -$!; wait; exit 0 ;; esac
done <progress
wait $!`

// The machines are behind NAT, and each run names them in another order.
func TestMachineAddIsKilledAtEachStep(t *testing.T) {
	takeTurn(t)
	f := freshServers(t, lab.Options{Name: "addkill", Keep: *keep, Machine: lab.Kind{Routed: true}})
	f.unpack(nativeArchive(t, presentVersion))
	f.write("kill-at", killAt)
	targets := []string{"root@m1", "root@m2", "root@m3"}
	f.answers(machineAdd+"--dry-run "+strings.Join(targets, " "), 0, "(NAT to ")
	for _, step := range []string{"inspect", "install clusterd", "open in ufw", "try the paths", "record the plan", "create the cluster",
		"start clusterd", "join the cluster", "start clusterd", "heartbeat", "clean up", "doctor"} {
		f.answers(fmt.Sprintf("sh kill-at %q %s", step, strings.Join(targets, " ")), 0)
		targets = append(targets[1:], targets[0])
	}
	f.answers(machineAdd+strings.Join(targets, " "), 0, "no change")
	f.answers("clusterctl list-machines | grep -c 'alive.*\\(leader\\|control\\)'", 0, "3")
	for _, m := range f.servers {
		f.must(m, "sh", "-ec", `[ ! -e /etc/clusterd/machine-add.pending ]; [ ! -e /var/cache/clusterd-upload ]; ! journalctl | grep 'clusterd-joi[n]+'`)
	}
}

// busyApt moves restic into a repository that apt has not read yet. It starts a dpkg that holds
// the lock until machine add has had to wait for it, and is then killed.
const busyApt = `umask 022; mkdir -p /srv/repo; cd /srv/repo; mkdir -p restic/usr/bin restic/DEBIAN slow/DEBIAN
mv /usr/bin/restic restic/usr/bin
cat >slow/DEBIAN/postinst <<'END'
#!/bin/sh
mkdir /root/begun || exec touch /root/configured
for _ in $(seq 600); do pgrep -fx 'sleep 2' && break; sleep 0.5; done
kill -KILL $PPID
END
chmod +x slow/DEBIAN/postinst
for p in restic slow; do
	printf 'Package: %s\nVersion: 99\nArchitecture: all\nMaintainer: none\nDescription: none\n' $p >$p/DEBIAN/control
	dpkg-deb -Znone --build $p
done
{ cat restic/DEBIAN/control; echo Filename: restic.deb; stat -c 'Size: %s' restic.deb; echo SHA256: $(sha256sum <restic.deb | cut -c-64); } >Packages
echo 'deb [trusted=yes] file:/srv/repo ./' >/etc/apt/sources.list
systemd-run dpkg --install /srv/repo/slow.deb
timeout 60 sh -c 'until [ -e /root/begun ]; do sleep 0.1; done'`

func TestMachineAddOverTheYears(t *testing.T) {
	takeTurn(t)
	f := freshServers(t, lab.Options{Name: "addyears", Keep: *keep, Machines: 4, Profiles: []lab.Profile{lab.UFW, lab.Firewalld, lab.UFW, lab.UFW}})
	f.unpack(nativeArchive(t, presentVersion))
	f.addSudoUser("m1", "first.last", "horse")
	f.must("m1", "mv", "/etc/sudoers.d/first.last", "/etc/sudoers.d/first") // sudo skips names with a dot
	f.addSudoUser("m2", "admin", "")
	f.types(`printf 'Host inner\nHostName m3\nUser root\nProxyJump root@m4\nRequestTTY force\n' >>.ssh/config`)
	f.must("m3", "sh", "-c", "echo 'echo Welcome' >/root/.bashrc")

	f.answers(machineAdd+"root@m3 inner", 5, "the same machine")
	f.answers("clusterctl machine add inner", 2, "add --yes")
	f.answers(machineAdd+"first.last@m1", 1, "no terminal")
	f.must("m2", "firewall-cmd", "--add-port=2222/tcp")
	f.answers(machineAdd+"inner admin@m2", 5, "would drop 2222/tcp")
	f.must("m2", "firewall-cmd", "--permanent", "--add-port=2222/tcp")
	f.must("m3", "test", "!", "-e", "/usr/bin/clusterd")

	// One machine, on a terminal, and then two more.
	f.answers(`printf 'wrong\nhorse\ny\nn\n' | script -qec 'clusterctl machine add first.last@m1' /dev/null`, 0,
		"make the admin certificate", "Create a new cluster?")
	f.answers("ssh first.last@m1 sudo -n clusterctl version", 1, "password is required")
	f.answers(machineAdd+"--keep-firewall inner", 1, "m1 gets no answer from", "provider's firewall",
		"nothing is changed")
	f.must("m3", "sh", "-ec", busyApt)
	f.answers(machineAdd+"admin@m2 inner", 0, "open in firewalld", "waiting for dpkg (PID ")
	f.must("m3", "test", "-x", "/usr/bin/restic", "-a", "-e", "/root/configured")
	f.answers("clusterctl list-machines | grep -c 'alive.*\\(leader\\|control\\)'", 0, "3")
	f.must("m2", "firewall-cmd", "--query-service=clusterd-ingress")

	// A second laptop.
	f.answers("export XDG_CONFIG_HOME=$HOME/second; clusterctl machine add admin@m2 && clusterctl list-machines", 0, "no change", "hostname=m3")

	// A second cluster, which is then given up.
	f.answers(machineAdd+"--context staging --members 1 root@m4", 0, "create the cluster")
	f.answers(machineAdd+"root@m4", 5, "belongs to another cluster")
	f.must("m4", "sh", "-ec", "systemctl stop clusterd; rm -r /var/lib/clusterd")

	// A worker, which is removed and comes back as an ordinary machine.
	f.answers(machineAdd+"--worker root@m4 && clusterctl list-machines | grep 'alive.*worker'", 0)
	f.types("clusterctl machine remove --force m4")
	f.answers(machineAdd+"root@m4", 0, "join the cluster")
	f.answers("ssh root@m4 clusterctl list-units", 5, "certificate")
}

// addSudoUser gives a server sudo, and a user as whom ann may log in. With an empty password,
// sudo asks for none.
func (f *fresh) addSudoUser(server, user, password string) {
	f.Helper()
	f.bring(server, "sudo.tar", needs.Built(f, "../bin/sudo.tar", "bin/sudo.tar"))
	f.must(server, "sh", "-ec", `tar -xf /root/sudo.tar -C / --skip-old-files; rm /root/sudo.tar
		useradd --create-home --password '*' $1
		cp -r /root/.ssh /home/$1; chown -R $1: /home/$1
		tag=NOPASSWD
		if [ -n "$2" ]; then tag=PASSWD; printf '%s\n' "$1:$2" | chpasswd; fi
		echo "$1 ALL=(ALL) $tag: ALL" >/etc/sudoers.d/$1; chmod 440 /etc/sudoers /etc/sudoers.d/$1`, "sh", user, password)
}

package install

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// The machines are behind NAT, and each run names them in another order.
func TestMachineAddIsKilledAtEachStep(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "addkill", Keep: *cluster.Keep, Machine: lab.Kind{Routed: true}})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.Write("kill-at", freshlab.KillAt)
	targets := []string{"root@m1", "root@m2", "root@m3"}
	f.Answers(freshlab.MachineAdd+"--dry-run "+strings.Join(targets, " "), 0, "(NAT to ")
	for _, step := range []string{"inspect", "install clusterd", "open in ufw", "try the paths", "record the plan", "create the cluster",
		"start clusterd", "join the cluster", "start clusterd", "heartbeat", "clean up", "doctor"} {
		f.Answers(fmt.Sprintf("sh kill-at %q %s", step, strings.Join(targets, " ")), 0)
		targets = append(targets[1:], targets[0])
	}
	f.Answers(freshlab.MachineAdd+strings.Join(targets, " "), 0, "no change")
	f.Answers("clusterctl list-machines | grep -c 'alive.*\\(leader\\|control\\)'", 0, "3")
	for _, m := range f.Servers {
		f.Must(m, "sh", "-ec", `[ ! -e /etc/clusterd/machine-add.pending ]; [ ! -e /var/cache/clusterd-upload ]; ! journalctl | grep 'clusterd-joi[n]+'`)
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
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "addyears", Keep: *cluster.Keep, Machines: 4,
		Profiles: []lab.Profile{lab.UFW, lab.Firewalld, lab.UFW, lab.UFW}})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.AddSudoUser("m1", "first.last", "horse")
	f.Must("m1", "mv", "/etc/sudoers.d/first.last", "/etc/sudoers.d/first") // sudo skips names with a dot
	f.AddSudoUser("m2", "admin", "")
	f.Type(`printf 'Host inner\nHostName m3\nUser root\nProxyJump root@m4\nRequestTTY force\n' >>.ssh/config`)
	f.Must("m3", "sh", "-c", "echo 'echo Welcome' >/root/.bashrc")

	f.Answers(freshlab.MachineAdd+"root@m3 inner", 5, "the same machine")
	f.Answers("clusterctl machine add inner", 2, "add --yes")
	f.Answers(freshlab.MachineAdd+"first.last@m1", 1, "no terminal")
	f.Must("m2", "firewall-cmd", "--add-port=2222/tcp")
	f.Answers(freshlab.MachineAdd+"inner admin@m2", 5, "would drop 2222/tcp")
	f.Must("m2", "firewall-cmd", "--permanent", "--add-port=2222/tcp")
	f.Must("m3", "test", "!", "-e", "/usr/bin/clusterd")

	// One machine, on a terminal, and then two more.
	f.Answers(`printf 'wrong\nhorse\ny\nn\n' | script -qec 'clusterctl machine add first.last@m1' /dev/null`, 0,
		"make the admin certificate", "Create a new cluster?")
	f.Answers("ssh first.last@m1 sudo -n clusterctl version", 1, "password is required")
	f.Answers(freshlab.MachineAdd+"--keep-firewall inner", 1, "m1 gets no answer from", "provider's firewall",
		"nothing is changed")
	f.Must("m3", "sh", "-ec", busyApt)
	f.Answers(freshlab.MachineAdd+"admin@m2 inner", 0, "open in firewalld", "waiting for dpkg (PID ")
	f.Must("m3", "test", "-x", "/usr/bin/restic", "-a", "-e", "/root/configured")
	f.Answers("clusterctl list-machines | grep -c 'alive.*\\(leader\\|control\\)'", 0, "3")
	f.Must("m2", "firewall-cmd", "--query-service=clusterd-ingress")

	// A second laptop.
	f.Answers("export XDG_CONFIG_HOME=$HOME/second; clusterctl machine add admin@m2 && clusterctl list-machines", 0, "no change", "hostname=m3")

	// A second cluster, which is then given up.
	f.Answers(freshlab.MachineAdd+"--context staging --members 1 root@m4", 0, "create the cluster")
	f.Answers(freshlab.MachineAdd+"root@m4", 5, "belongs to another cluster")
	f.Must("m4", "sh", "-ec", "systemctl stop clusterd; rm -r /var/lib/clusterd")

	// A worker, which is removed and comes back as an ordinary machine.
	f.Answers(freshlab.MachineAdd+"--worker root@m4 && clusterctl list-machines | grep 'alive.*worker'", 0)
	f.Type("clusterctl machine remove --force m4")
	f.Answers(freshlab.MachineAdd+"root@m4", 0, "join the cluster")
	f.Answers("ssh root@m4 clusterctl list-units", 5, "certificate")
}

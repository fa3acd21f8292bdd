package install

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// addedState describes all that machine add may change on a machine.
const addedState = `{ find /etc /usr/bin /var/cache /var/lib/dpkg /var/lib/clusterd* /run/clusterd-setup* -printf '%p %T@\n'; iptables -S; } 2>/dev/null | sort | sha256sum`

// slowNames delays the name server's start, as a small and busy machine does.
const slowNames = `mkdir -p /etc/systemd/system/clusterd-names.service.d
printf '[Service]\nExecStartPre=sleep 4\n' >/etc/systemd/system/clusterd-names.service.d/slow.conf`

// converse runs a command on a terminal. Its other arguments are pairs of a question and its answer.
const converse = `command=$1; shift; : >screen
while [ $# -gt 0 ]; do
	for _ in $(seq 600); do grep -qF "$1" screen && break; sleep 0.2; done
	echo "$2"; shift 2
done | script -qefc "$command" screen`

func TestMachineAddInTrouble(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "addtrouble", Keep: *cluster.Keep, Machines: 2})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.Write("converse", converse)
	f.AddSudoUser("m2", "admin", "horse")
	f.Must("m1", "sh", "-ec", slowNames+"\nmount -t tmpfs -o size=4k,noexec none /tmp; head -c 4096 /dev/zero >/tmp/full")
	f.Must("m2", "sh", "-ec", "sed -i 's/^PasswordAuthentication no/PasswordAuthentication yes/' /etc/ssh/sshd_config; rm -r /home/admin/.ssh; systemctl restart ssh")
	// The machines are reached by IPv6, and each has a configuration that is meant for a person.
	for i, m := range []string{"m1", "m2", f.Laptop} {
		f.Must(m, "ip", "address", "add", "fd77::"+"123"[i:i+1]+"/64", "dev", "eth0", "nodad")
	}
	f.Type(`sed -i 's/Checking yes/Checking ask/' .ssh/config; printf 'RemoteCommand tmux attach\nRequestTTY yes\n' >>.ssh/config`)
	const first = "root@fd77::1"
	const second = "root@fd77::2"

	before := f.Must("m1", "sh", "-c", addedState)
	f.Answers("sh converse 'clusterctl machine add "+first+" admin@fd77::2' \"host 'fd77::1\" yes \"host 'fd77::2\" yes \"'s password\" horse '[sudo]' horse 'Create a new' n; true", 0, "create the cluster at fd77::1")
	f.Answers(freshlab.MachineAdd+first+" root@m2:2222", 1, "timed out", "nothing is changed") // ufw drops it
	f.Answers(freshlab.MachineAdd+"--address eth7 "+first, 5, "fits none")
	f.Type(`sed -i '/^m2,/d; s/^m1,/m2,/' .ssh/known_hosts`)
	f.Answers(freshlab.MachineAdd+first+" root@m2", 1, "IDENTIFICATION HAS CHANGED", "nothing is changed")
	if f.Must("m1", "sh", "-c", addedState) != before {
		t.Error("a command that was refused has changed m1")
	}

	f.Must("m1", "ufw", "limit", "22/tcp")
	if r := f.Tries(freshlab.MachineAdd + first); !strings.Contains(r.Stdout, "/tmp: 100% used") ||
		strings.Contains(r.Stdout, "no answer") {
		t.Fatalf("doctor must find the full /tmp, and wait for the name server's first start: %v", r)
	}
	f.Must("m1", "sh", "-ec", "umount -l /tmp; ufw allow 22/tcp; systemctl stop clusterd")
	f.Answers(freshlab.MachineAdd+second, 7, "--context")
	f.Answers(freshlab.MachineAdd+first, 0, "start clusterd")
	f.Answers(freshlab.MachineAdd+second, 0, "join the cluster at fd77::2")

	// The second machine has the cluster's keys, but a client can't work through it.
	f.Eventually("m2 keeps a copy of the cluster store", 3*cluster.Soon, func() (string, bool) {
		seen := f.Must("m1", "clusterctl", "list-machines", "-o", "json")
		return seen, strings.Contains(seen, `"registryCopy"`)
	})
	f.Answers("XDG_CONFIG_HOME=$HOME/second "+freshlab.MachineAdd+second, 5, "not a control machine")

	f.Type("clusterctl machine drain m2")
	f.Must("m2", "dpkg", "--remove", "clusterd")
	f.Answers(freshlab.MachineAdd+second, 0, "install clusterd", "machine restore m2")

	// rpm runs this script with 1 at an upgrade, and with 0 at the removal.
	f.Must("m2", "sh", "-ec", `rule=/etc/sudoers.d/zz-clusterd-admin; touch $rule
		/var/lib/dpkg/info/clusterd.prerm 1; [ -e $rule ]; /var/lib/dpkg/info/clusterd.prerm 0; [ ! -e $rule ]`)

	// The server is reinstalled, and keeps its name and address.
	f.Must("m2", "sh", "-ec", `touch /etc/sudoers.d/zz-clusterd-admin; DEBIAN_FRONTEND=noninteractive dpkg --purge clusterd
		[ ! -e /etc/sudoers.d/zz-clusterd-admin ]; rm -rf /var/lib/clusterd`)
	f.Answers(freshlab.MachineAdd+second, 5, "clusterctl machine remove")
	f.Type("clusterctl machine remove --force m2")
	f.Answers(freshlab.MachineAdd+second, 0, "join the cluster")
}

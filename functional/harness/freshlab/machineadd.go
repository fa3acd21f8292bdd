package freshlab

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// MachineAdd begins the command that adds servers.
const MachineAdd = "clusterctl machine add --yes "

// Answers runs a line as ann, which must end with a code and print some texts.
func (f *Hosts) Answers(line string, code int, texts ...string) {
	f.Helper()
	r := f.Tries(line + " 2>&1")
	f.Logf("laptop$ %s\n%s", line, r.Stdout)
	if r.Code != code {
		f.Fatalf("exit code %d, want %d", r.Code, code)
	}
	for _, text := range texts {
		if !strings.Contains(r.Stdout, text) {
			f.Fatalf("the output lacks %q", text)
		}
	}
}

// KillAt kills machine add and its ssh processes when a step has begun, and perhaps ended.
const KillAt = `step=$1; shift; rm -f progress; mkfifo progress
setsid clusterctl machine add --yes "$@" >/dev/null 2>progress &
while read -r line; do
	echo "$line"
	case $line in *"$step"*) sleep 0.1; kill -KILL -$!; wait; exit 0 ;; esac
done <progress
wait $!`

// AddSudoUser gives a server sudo, and a user as whom ann may log in. With an empty password,
// sudo asks for none.
func (f *Hosts) AddSudoUser(server, user, password string) {
	f.Helper()
	f.Bring(server, "sudo.tar", needs.Built(f, "bin/sudo.tar", "bin/sudo.tar"))
	f.Must(server, "sh", "-ec", `tar -xf /root/sudo.tar -C / --skip-old-files; rm /root/sudo.tar
		useradd --create-home --password '*' $1
		cp -r /root/.ssh /home/$1; chown -R $1: /home/$1
		tag=NOPASSWD
		if [ -n "$2" ]; then tag=PASSWD; printf '%s\n' "$1:$2" | chpasswd; fi
		echo "$1 ALL=(ALL) $tag: ALL" >/etc/sudoers.d/$1; chmod 440 /etc/sudoers /etc/sudoers.d/$1`, "sh", user, password)
}

// MadeByHand is a cluster with the last release. ann has the present archive, and an ssh endpoint on m1.
func MadeByHand(t *testing.T, name string, machines int) *Hosts {
	t.Helper()
	old := packaging.Pack(t, packaging.LastRelease, packaging.LastVersion)
	f := Boot(t, lab.Options{Name: name, Machines: machines})
	for _, m := range f.Servers {
		f.Bring(m, "old.deb", old)
		f.Must(m, "sh", "-ec", "dpkg --install old.deb; echo '# edited' >>/etc/clusterd/clusterd.conf")
		f.Must(m, "sh", "-ec", firewall.UFWCommand(firewall.Services()...))
		enter := "clusterd init"
		if m != "m1" {
			enter = "clusterd join " + f.Must("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
		}
		f.Must(m, "sh", "-c", enter+" && systemctl enable --now clusterd")
	}
	f.Unpack(NativeArchive(t, packaging.PresentVersion))
	f.Give("old/clusterd_"+packaging.LastVersion+"_amd64.deb", old)
	f.Type("echo export CLUSTERCTL_ENDPOINT=ssh://root@m1 >>.profile")
	return f
}

package install

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// withPassword runs a command on a terminal, and answers sudo for each machine.
func withPassword(command string, machines ...string) string {
	line := "sh converse '" + command + "'"
	for _, m := range machines {
		line += " 'ada on " + m + "' horse"
	}
	return line
}

// onlySSH drops all that the laptop sends, except to sshd, which forwards nothing.
const onlySSH = `nft add table inet provider
nft 'add chain inet provider input { type filter hook input priority -10; }'
nft add rule inet provider input ip saddr $1 tcp dport != 22 drop
echo DisableForwarding yes >>/etc/ssh/sshd_config; systemctl restart ssh; rm /root/.ssh/authorized_keys`

// TestMachineAddWithASudoPassword follows a user who has only port 22, and whose sudo asks everywhere.
func TestMachineAddWithASudoPassword(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "addsudo", Keep: *cluster.Keep})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.Write("converse", converse)
	laptop := strings.Fields(f.Type("ssh root@m1 'echo $SSH_CLIENT'"))[0]
	for _, m := range f.Servers {
		f.AddSudoUser(m, "ada", "horse")
		f.Must(m, "sh", "-ec", onlySSH, "sh", laptop)
	}
	name := "ann-" + f.Laptop
	const files = ".config/clusterctl/contexts/certificate-*/"
	renew := withPassword(freshlab.MachineAdd+"ada@m1", "m1")
	hasValid := func(want int) {
		t.Helper()
		f.Answers("clusterctl operator list | grep -c '^"+name+" *admin *valid' | grep -x "+fmt.Sprint(want), 0)
		f.Answers("stat -c %a "+files+"* | xargs | grep -x '600 600 600'", 0)
	}

	// The first run ends after the cluster is created, because the laptop can't store anything.
	f.Write("spoil", `until grep -q 'create the cluster' screen; do sleep 0.1; done
		chmod 500 .config/clusterctl/contexts`)
	f.Answers(": >screen; timeout 200 sh spoil & "+renew, 2, "save the certificate")
	f.Type("chmod 700 .config/clusterctl/contexts")
	f.Must("m1", "clusterctl", "operator", "revoke", name)
	f.Answers(renew, 0, "make the admin certificate "+name)
	f.Answers(withPassword(freshlab.MachineAdd+"ada@m2 ada@m3", "m2", "m3"), 0, "join the cluster")
	hasValid(1)
	for _, m := range f.Servers {
		f.Must(m, "sh", "-c", "! ls /etc/sudoers.d/ /run | grep 'zz-clusterd\\|clusterd-operator'")
		f.Answers("ssh ada@"+m+" sudo -n clusterctl dial-stdio", 1, "password is required")
		f.Answers("clusterctl --endpoint ssh://ada@"+m+" list-units", 5, "permission denied")
	}

	f.Must("m1", "systemctl", "stop", "ssh", "clusterd")
	f.Eventually("another machine answers", 2*cluster.Soon, func() (string, bool) {
		r := f.Tries("clusterctl token create")
		return r.String(), r.Code == 0
	})
	f.Must("m1", "systemctl", "start", "ssh", "clusterd")
	f.Eventually("m1 is back", 2*cluster.Soon, func() (string, bool) {
		r := f.Tries("clusterctl list-machines | grep -c alive")
		return r.String(), r.Stdout == "3\n"
	})

	f.Must("m1", "clusterctl", "operator", "revoke", name)
	f.Eventually("the certificate is refused", cluster.Soon, func() (string, bool) {
		r := f.Tries("clusterctl list-units")
		return r.String(), r.Code == 5 && strings.Contains(r.Stderr, "was revoked")
	})
	f.Answers(renew, 0, "make the admin certificate")
	hasValid(1)

	for _, file := range []string{"client.crt", "client.key"} {
		f.Pipe("m1", []byte(f.Type("cat "+files+file)), "cat >"+controlplane.PKIDir+file)
	}
	controlplane.ShiftCertificate(f.Cluster, "m1", "client", "ca", -400*24*time.Hour)
	f.Feeds([]byte(f.Must("m1", "cat", controlplane.PKIDir+"client.crt")), "tee "+files+"client.crt")
	f.Answers("clusterctl list-units", 5, "expired on", "to renew it: clusterctl machine add ada@m")
	f.Answers(renew, 0, "make the admin certificate")
	hasValid(2) // the cluster lists the earlier one with its real dates

	f.Answers("clusterctl machine rotate-keys --yes && clusterctl list-units", 0, "Your new certificate")

	f.Unpack(freshlab.NativeArchive(t, packaging.LaterVersion))
	f.Answers(withPassword("clusterctl machine upgrade m1 m2 m3 --yes", f.Servers...), 0)
	f.HavePackages(packaging.LaterVersion, packaging.LaterVersion, packaging.LaterVersion)
	f.Answers("clusterctl context remove m1 && ! ls "+files, 0)
}

// The context is that of the lost cluster, and has only root's login on a lost machine.
func TestRestoreWithASudoPassword(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restoresudo", Machines: 2})
	f.Write("converse", converse)
	f.AddSudoUser("m2", "ada", "horse")
	f.Type("clusterctl backup --now")
	f.Ctl("lab", "kill", "m1")
	f.Answers(withPassword(freshlab.RestoreSite+"ada@m2", "m2"), 0, "make the admin certificate")
	f.SeesPage("shop", "m2", "old shop")
	f.Answers("clusterctl operator list", 0, "ann-"+f.Laptop)
}

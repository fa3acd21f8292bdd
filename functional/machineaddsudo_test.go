package functional

import (
	"fmt"
	"strings"
	"testing"
	"time"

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
	takeTurn(t)
	f := freshServers(t, lab.Options{Name: "addsudo", Keep: *keep})
	f.unpack(nativeArchive(t, presentVersion))
	f.write("converse", converse)
	laptop := strings.Fields(f.types("ssh root@m1 'echo $SSH_CLIENT'"))[0]
	for _, m := range f.servers {
		f.addSudoUser(m, "ada", "horse")
		f.must(m, "sh", "-ec", onlySSH, "sh", laptop)
	}
	name := "ann-" + f.laptop
	const files = ".config/clusterctl/contexts/certificate-*/"
	renew := withPassword(machineAdd+"ada@m1", "m1")
	hasValid := func(want int) {
		t.Helper()
		f.answers("clusterctl operator list | grep -c '^"+name+" *admin *valid' | grep -x "+fmt.Sprint(want), 0)
		f.answers("stat -c %a "+files+"* | xargs | grep -x '600 600 600'", 0)
	}

	// The first run ends after the cluster is created, because the laptop can't store anything.
	f.write("spoil", `until grep -q 'create the cluster' screen; do sleep 0.1; done
		chmod 500 .config/clusterctl/contexts`)
	f.answers(": >screen; timeout 200 sh spoil & "+renew, 2, "save the certificate")
	f.types("chmod 700 .config/clusterctl/contexts")
	f.must("m1", "clusterctl", "operator", "revoke", name)
	f.answers(renew, 0, "make the admin certificate "+name)
	f.answers(withPassword(machineAdd+"ada@m2 ada@m3", "m2", "m3"), 0, "join the cluster")
	hasValid(1)
	for _, m := range f.servers {
		f.must(m, "sh", "-c", "! ls /etc/sudoers.d/ /run | grep 'zz-clusterd\\|clusterd-operator'")
		f.answers("ssh ada@"+m+" sudo -n clusterctl dial-stdio", 1, "password is required")
		f.answers("clusterctl --endpoint ssh://ada@"+m+" list-units", 5, "permission denied")
	}

	f.must("m1", "systemctl", "stop", "ssh", "clusterd")
	f.eventually("another machine answers", 2*soon, func() (string, bool) {
		r := f.tries("clusterctl token create")
		return r.String(), r.code == 0
	})
	f.must("m1", "systemctl", "start", "ssh", "clusterd")
	f.eventually("m1 is back", 2*soon, func() (string, bool) {
		r := f.tries("clusterctl list-machines | grep -c alive")
		return r.String(), r.stdout == "3\n"
	})

	f.must("m1", "clusterctl", "operator", "revoke", name)
	f.eventually("the certificate is refused", soon, func() (string, bool) {
		r := f.tries("clusterctl list-units")
		return r.String(), r.code == 5 && strings.Contains(r.stderr, "was revoked")
	})
	f.answers(renew, 0, "make the admin certificate")
	hasValid(1)

	for _, file := range []string{"client.crt", "client.key"} {
		f.pipe("m1", []byte(f.types("cat "+files+file)), "cat >"+pkiDir+file)
	}
	f.shiftCertificate("m1", "client", "ca", -400*24*time.Hour)
	f.feeds([]byte(f.must("m1", "cat", pkiDir+"client.crt")), "tee "+files+"client.crt")
	f.answers("clusterctl list-units", 5, "expired on", "to renew it: clusterctl machine add ada@m")
	f.answers(renew, 0, "make the admin certificate")
	hasValid(2) // the cluster lists the earlier one with its real dates

	f.answers("clusterctl machine rotate-keys --yes && clusterctl list-units", 0, "Your new certificate")

	f.unpack(nativeArchive(t, laterVersion))
	f.answers(withPassword("clusterctl machine upgrade m1 m2 m3 --yes", f.servers...), 0)
	f.havePackages(laterVersion, laterVersion, laterVersion)
	f.answers("clusterctl context remove m1 && ! ls "+files, 0)
}

// The context is that of the lost cluster, and has only root's login on a lost machine.
func TestRestoreWithASudoPassword(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restoresudo", Machines: 2})
	f.write("converse", converse)
	f.addSudoUser("m2", "ada", "horse")
	f.types("clusterctl backup --now")
	f.ctl("lab", "kill", "m1")
	f.answers(withPassword(restoreSite+"ada@m2", "m2"), 0, "make the admin certificate")
	f.seesPage("shop", "m2", "old shop")
	f.answers("clusterctl operator list", 0, "ann-"+f.laptop)
}

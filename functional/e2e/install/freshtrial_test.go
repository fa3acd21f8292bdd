package install

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestFreshServers checks what the tests of machine add assume. With -keep, its lab stays up for
// trials by hand:
//
//	make test-all TESTS=TestFreshServers ARGS=-keep
//	bin/clusterctl lab shell --name f-fresh m4 -- su - ann
//	bin/clusterctl lab down --name f-fresh
func TestFreshServers(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "fresh", Keep: *cluster.Keep})
	f.AddSudoUser("m2", "admin", "")
	f.AddSudoUser("m3", "admin", "horse")
	for line, want := range map[string]string{
		"id -un":                                   "ann",
		"ssh root@m1 id -un":                       "root",
		"ssh admin@m2 sudo -n id -un":              "root",
		"! ssh admin@m3 sudo -n true":              "",
		"echo horse | ssh admin@m3 sudo -S id -un": "root",
		`ssh root@m1 "find /usr/bin /usr/lib/systemd /etc /var/lib -name 'cluster[dc]*' ! -empty ! -type l"`: "",
		"ssh root@m1 iptables -S ufw-user-input | grep -e -A":                                                "-A ufw-user-input -p tcp -m tcp --dport 22 -j ACCEPT",
		"ssh root@m1 iptables -S INPUT | grep -e -P":                                                         "-P INPUT DROP",
	} {
		if r := f.Tries(line); r.Code != 0 || strings.TrimSpace(r.Stdout) != want {
			t.Errorf("%s: want %q, got %v", line, want, r)
		}
	}
}

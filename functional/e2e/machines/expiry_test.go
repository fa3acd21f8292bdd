package machines

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

// mentions fails the test unless a text has all these words.
func mentions(c *cluster.Cluster, what, text string, words ...string) {
	c.Helper()
	c.Logf("%s:\n%s", what, text)
	for _, word := range words {
		if !strings.Contains(text, word) {
			c.Errorf("%s lacks %q", what, word)
		}
	}
}

// TestCertificatesAnnounceTheirEnd follows the advice for a deployer's and a machine's certificate.
func TestCertificatesAnnounceTheirEnd(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "expiry", Machines: 2})
	c.At = "m1"
	c.Ctl("machine", "demote", "m2") // with the cluster's keys it would renew its certificate by itself
	controlplane.HasNoKeys(c, "m2")
	deployersCertificateEnds(c)
	otherWaysAreListed(c)
	machinesCertificateEnds(c)
}

func deployersCertificateEnds(c *cluster.Cluster) {
	const day = 24 * time.Hour
	const cure = "clusterd operator ci --role deployer --set shop"
	onM1 := func(script string) (string, int) {
		return c.On("m1", "sh", "-ec", `cd /root; as() { who=$1; shift
			clusterctl --endpoint https://$(hostname -I | cut -d' ' -f1):7421 --cert $who.crt --key $who.key --ca ci-ca.crt "$@"; }
			exec 2>&1; `+script)
	}
	// The certificate is made while the cluster can't list it, so that it is listed with its shifted dates.
	onM1(cure + " --run-dir /nowhere; cp ci.crt ci.key " + controlplane.PKIDir)
	controlplane.ShiftCertificate(c, "m1", "ci", "ca", -350*day)
	said, code := onM1("cp " + controlplane.PKIDir + "ci.crt ci.crt; cp ci.crt old.crt; cp ci.key old.key; as ci list-units")
	mentions(c, "the client, 15 days before the end", fmt.Sprint("exit ", code, ": ", said), "exit 0", "warning", cure)
	mentions(c, "status", diagnosis.AwaitStatus(c, "certificate of ci", true), cure)

	said, _ = onM1("clusterd operator ci")
	mentions(c, "the renewal", said, "--role deployer --set shop", "written")
	diagnosis.AwaitStatus(c, "certificate of ci", false)
	revoke := regexp.MustCompile(`clusterctl operator revoke ci --serial \w+`).FindString(said)
	said, _ = onM1("as old list-units >/dev/null; " + revoke + "; as old list-units || echo old: $?; clusterctl operator list")
	mentions(c, "the revocation", said, "old: 5", "was revoked")
	if said, code = onM1("as ci list-units && ! as ci token create"); code != 0 || strings.Contains(said, "warning") {
		c.Errorf("the new certificate: exit %d: %s", code, said)
	}

	controlplane.ShiftCertificate(c, "m1", "ci", "ca", -20*day)
	said, code = onM1("cp " + controlplane.PKIDir + "ci.crt old.crt; as old list-units")
	mentions(c, "an expired one", fmt.Sprint("exit ", code, ": ", said), "exit 5", "expired on", cure)

	onM1("clusterd operator bob --role viewer --run-dir /nowhere; cp bob.crt bob.key " + controlplane.PKIDir)
	controlplane.ShiftCertificate(c, "m1", "bob", "ca", -350*day)
	said, _ = onM1("cp " + controlplane.PKIDir + "bob.crt .; as bob list-units; script -qec 'clusterctl operator list' /dev/null")
	mentions(c, "the list on a terminal", said, "SERIAL")
	diagnosis.AdviceEnds(c, "certificate of bob", "clusterctl operator revoke bob")
}

func otherWaysAreListed(c *cluster.Cluster) {
	const rule = "/etc/sudoers.d/zz-clusterd-ann"
	c.Must("m2", "sh", "-ec", "mkdir -p /etc/sudoers.d; touch "+rule)
	said, _ := c.On("m1", "sh", "-ec", `
		exec 2>&1; export XDG_STATE_HOME=/root/state
		mkdir -p /root/state/clusterctl/backups; cd /root/state/clusterctl/backups
		id=$(sed -n 's/.*"cluster": *"\([^"]*\)".*/\1/p' /var/lib/clusterd/identity.json)
		for name in ended older; do mkdir $name; touch $name/backup.key $name/cluster.backup; done
		echo '{"cluster":"'$id'","expires":"2020-01-01T00:00:00Z"}' >ended/expires.json
		clusterctl operator list; echo left: *`)
	mentions(c, "operator list", said, "on m2: rm "+rule, "backups/older", "left: older")
	c.Must("m2", "rm", rule)
	if said := c.Try("operator", "list").Stderr; strings.Contains(said, "sudo") {
		c.Errorf("after the rule's removal: %s", said)
	}
}

func machinesCertificateEnds(c *cluster.Cluster) {
	reportsCertificateOf := func(lifetime time.Duration) {
		c.Must("m2", "systemctl", "stop", "clusterd")
		controlplane.SignAgain(c, "m2", "machine", "ca", func(cert *x509.Certificate) {
			cert.NotBefore = time.Now()
			cert.NotAfter = cert.NotBefore.Add(lifetime)
		})
		c.Must("m2", "systemctl", "start", "clusterd")
		diagnosis.AwaitStatus(c, "its certificate expires", true)
	}
	reportsCertificateOf(time.Minute)
	diagnosis.AwaitStatus(c, "its certificate", false) // it has renewed it, and says so

	reportsCertificateOf(90 * time.Second) // it is stopped before it would renew that, after 60
	c.Must("m2", "systemctl", "stop", "clusterd")
	mentions(c, "status while it is off", diagnosis.AwaitStatus(c, "start it before", true), "m2")

	diagnosis.AwaitStatus(c, "is expired", true)
	c.Must("m2", "systemctl", "start", "clusterd")
	const cure = "clusterd join TOKEN"
	status := diagnosis.AwaitStatus(c, "is expired", true)
	mentions(c, "status", status, "clusterctl token create", cure)
	if strings.Contains(status, "machine remove") {
		c.Error("status advises to remove the machine")
	}
	list := c.Try("list-machines")
	mentions(c, "list-machines", list.Stdout+list.Stderr, "its certificate expired", cure)
	said, _ := c.On("m2", "sh", "-c", "clusterctl status 2>&1")
	mentions(c, "status on m2", said, "certificate expired", cure)
	c.Eventually("systemd on m2 has the advice", cluster.Soon, func() (string, bool) {
		text := c.Show("m2", "clusterd.service", "StatusText")["StatusText"]
		return text, strings.Contains(text, "certificate expired") && strings.Contains(text, cure)
	})

	c.Must("m2", "clusterd", "join", strings.TrimSpace(c.Ctl("token", "create")))
	diagnosis.AwaitStatus(c, "certificate", false)
	c.AwaitState("m2", "alive")
}

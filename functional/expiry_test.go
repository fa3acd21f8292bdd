package functional

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// mentions fails the test unless a text has all these words.
func (c *cluster) mentions(what, text string, words ...string) {
	c.Helper()
	c.Logf("%s:\n%s", what, text)
	for _, word := range words {
		if !strings.Contains(text, word) {
			c.Errorf("%s lacks %q", what, word)
		}
	}
}

// awaitStatus waits until the cluster's status has a text, or no longer has it, and returns the status.
func (c *cluster) awaitStatus(text string, isWanted bool) (status string) {
	c.Helper()
	c.eventually(fmt.Sprintf("status has %q: %v", text, isWanted), 3*time.Minute, func() (string, bool) {
		status = c.try("status").stdout
		return status, strings.Contains(status, text) == isWanted && status != ""
	})
	return status
}

// TestCertificatesAnnounceTheirEnd follows the advice for a deployer's and a machine's certificate.
func TestCertificatesAnnounceTheirEnd(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "expiry", Machines: 2})
	c.at = "m1"
	c.ctl("machine", "demote", "m2") // with the cluster's keys it would renew its certificate by itself
	c.hasNoKeys("m2")
	c.deployersCertificateEnds()
	c.otherWaysAreListed()
	c.machinesCertificateEnds()
}

func (c *cluster) deployersCertificateEnds() {
	const day = 24 * time.Hour
	const cure = "clusterd operator ci --role deployer --set shop"
	onM1 := func(script string) (string, int) {
		return c.on("m1", "sh", "-ec", `cd /root; as() { who=$1; shift
			clusterctl --endpoint https://$(hostname -I | cut -d' ' -f1):7421 --cert $who.crt --key $who.key --ca ci-ca.crt "$@"; }
			exec 2>&1; `+script)
	}
	// The certificate is made while the cluster can't list it, so that it is listed with its shifted dates.
	onM1(cure + " --run-dir /nowhere; cp ci.crt ci.key " + pkiDir)
	c.shiftCertificate("m1", "ci", "ca", -350*day)
	said, code := onM1("cp " + pkiDir + "ci.crt ci.crt; cp ci.crt old.crt; cp ci.key old.key; as ci list-units")
	c.mentions("the client, 15 days before the end", fmt.Sprint("exit ", code, ": ", said), "exit 0", "warning", cure)
	c.mentions("status", c.awaitStatus("certificate of ci", true), cure)

	said, _ = onM1("clusterd operator ci")
	c.mentions("the renewal", said, "--role deployer --set shop", "written")
	c.awaitStatus("certificate of ci", false)
	revoke := regexp.MustCompile(`clusterctl operator revoke ci --serial \w+`).FindString(said)
	said, _ = onM1("as old list-units >/dev/null; " + revoke + "; as old list-units || echo old: $?; clusterctl operator list")
	c.mentions("the revocation", said, "old: 5", "was revoked")
	if said, code = onM1("as ci list-units && ! as ci token create"); code != 0 || strings.Contains(said, "warning") {
		c.Errorf("the new certificate: exit %d: %s", code, said)
	}

	c.shiftCertificate("m1", "ci", "ca", -20*day)
	said, code = onM1("cp " + pkiDir + "ci.crt old.crt; as old list-units")
	c.mentions("an expired one", fmt.Sprint("exit ", code, ": ", said), "exit 5", "expired on", cure)

	onM1("clusterd operator bob --role viewer --run-dir /nowhere; cp bob.crt bob.key " + pkiDir)
	c.shiftCertificate("m1", "bob", "ca", -350*day)
	said, _ = onM1("cp " + pkiDir + "bob.crt .; as bob list-units; script -qec 'clusterctl operator list' /dev/null")
	c.mentions("the list on a terminal", said, "SERIAL")
	c.adviceEnds("certificate of bob", "clusterctl operator revoke bob")
}

func (c *cluster) otherWaysAreListed() {
	const rule = "/etc/sudoers.d/zz-clusterd-ann"
	c.must("m2", "sh", "-ec", "mkdir -p /etc/sudoers.d; touch "+rule)
	said, _ := c.on("m1", "sh", "-ec", `
		exec 2>&1; export XDG_STATE_HOME=/root/state
		mkdir -p /root/state/clusterctl/backups; cd /root/state/clusterctl/backups
		id=$(sed -n 's/.*"cluster": *"\([^"]*\)".*/\1/p' /var/lib/clusterd/identity.json)
		for name in ended older; do mkdir $name; touch $name/backup.key $name/cluster.backup; done
		echo '{"cluster":"'$id'","expires":"2020-01-01T00:00:00Z"}' >ended/expires.json
		clusterctl operator list; echo left: *`)
	c.mentions("operator list", said, "on m2: rm "+rule, "backups/older", "left: older")
	c.must("m2", "rm", rule)
	if said := c.try("operator", "list").stderr; strings.Contains(said, "sudo") {
		c.Errorf("after the rule's removal: %s", said)
	}
}

func (c *cluster) machinesCertificateEnds() {
	reportsCertificateOf := func(lifetime time.Duration) {
		c.must("m2", "systemctl", "stop", "clusterd")
		c.signAgain("m2", "machine", "ca", func(cert *x509.Certificate) {
			cert.NotBefore = time.Now()
			cert.NotAfter = cert.NotBefore.Add(lifetime)
		})
		c.must("m2", "systemctl", "start", "clusterd")
		c.awaitStatus("its certificate expires", true)
	}
	reportsCertificateOf(time.Minute)
	c.awaitStatus("its certificate", false) // it has renewed it, and says so

	reportsCertificateOf(90 * time.Second) // it is stopped before it would renew that, after 60
	c.must("m2", "systemctl", "stop", "clusterd")
	c.mentions("status while it is off", c.awaitStatus("start it before", true), "m2")

	c.awaitStatus("is expired", true)
	c.must("m2", "systemctl", "start", "clusterd")
	const cure = "clusterd join TOKEN"
	status := c.awaitStatus("is expired", true)
	c.mentions("status", status, "clusterctl token create", cure)
	if strings.Contains(status, "machine remove") {
		c.Error("status advises to remove the machine")
	}
	list := c.try("list-machines")
	c.mentions("list-machines", list.stdout+list.stderr, "its certificate expired", cure)
	said, _ := c.on("m2", "sh", "-c", "clusterctl status 2>&1")
	c.mentions("status on m2", said, "certificate expired", cure)
	c.eventually("systemd on m2 has the advice", soon, func() (string, bool) {
		text := c.show("m2", "clusterd.service", "StatusText")["StatusText"]
		return text, strings.Contains(text, "certificate expired") && strings.Contains(text, cure)
	})

	c.must("m2", "clusterd", "join", strings.TrimSpace(c.ctl("token", "create")))
	c.awaitStatus("certificate", false)
	c.awaitState("m2", "alive")
}

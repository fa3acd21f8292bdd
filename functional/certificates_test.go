package functional

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const pkiDir = "/var/lib/clusterd/pki/"

// shiftCertificate signs a machine's certificate again with its dates moved, by the authority
// that m1 holds. Lab machines share the host's clock, so that can't be set instead.
func (c *cluster) shiftCertificate(machine, name, authority string, by time.Duration) {
	c.Helper()
	c.signAgain(machine, name, authority, func(cert *x509.Certificate) {
		cert.NotBefore = cert.NotBefore.Add(by)
		cert.NotAfter = cert.NotAfter.Add(by)
	})
}

// signAgain changes a certificate in a machine's directory of credentials.
func (c *cluster) signAgain(machine, name, authority string, change func(*x509.Certificate)) {
	c.Helper()
	pair := func(machine, name string) tls.Certificate {
		both := []byte(c.must(machine, "cat", pkiDir+name+".crt", pkiDir+name+".key"))
		pair, err := tls.X509KeyPair(both, both)
		if err != nil {
			c.Fatal(err)
		}
		return pair
	}
	cert, issuer := pair(machine, name).Leaf, pair("m1", authority)
	change(cert)
	der, err := x509.CreateCertificate(rand.Reader, cert, issuer.Leaf, cert.PublicKey, issuer.PrivateKey)
	if err != nil {
		c.Fatal(err)
	}
	c.pipe(machine, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), "cat >"+pkiDir+name+".crt")
}

// TestCertificatesOutOfTheirTimeHeal: certificates of a clock that was ahead heal by themselves,
// and an expired one by doctor's advice. The machine keeps its unit and its volume.
func TestCertificatesOutOfTheirTimeHeal(t *testing.T) {
	takeTurn(t)
	const ahead, expired = 300 * 24 * time.Hour, -400 * 24 * time.Hour
	c := ownCluster(t, lab.Options{Name: "certs", Machines: 2})
	c.at = "m1"
	c.ctl("machine", "demote", "m2") // with the cluster's keys it would renew its certificate by itself
	c.hasNoKeys("m2")
	c.ctl("start", c.file("notes.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopTimeout=1\nVolume=notes:/data\n[X-Cluster]\nMachineMetadata=hostname=m2\n"))
	volumes := func() string { return c.ctl("volume", "list", "--no-legend", "--fields", "name,machine") }
	c.eventually("the volume is known", soon, func() (string, bool) { return volumes(), volumes() != "" })
	was := volumes()
	healed := func() {
		c.Helper()
		c.eventually("both machines are alive, with good certificates", time.Minute, func() (string, bool) {
			seen := c.try("doctor", "--all", "--fields", "grade,about").stdout
			return seen, strings.Count(strings.Join(strings.Fields(seen), " "), "good certificate") == 2
		})
	}
	c.keepsUnits("certificates are renewed", c.active("notes.service"), func() {
		c.must("m2", "systemctl", "stop", "clusterd")
		c.shiftCertificate("m1", "machine", "ca", ahead)
		c.shiftCertificate("m1", "peer", "peer-ca", ahead)
		c.shiftCertificate("m2", "machine", "ca", ahead)
		c.must("m1", "systemctl", "restart", "clusterd")
		c.must("m2", "systemctl", "start", "clusterd")
		healed()

		c.must("m2", "systemctl", "stop", "clusterd")
		c.shiftCertificate("m2", "machine", "ca", expired)
		c.must("m2", "systemctl", "start", "clusterd")
		if said, code := c.on("m2", "clusterctl", "doctor", "--here"); code != 1 || !strings.Contains(said, "clusterd join TOKEN") {
			t.Errorf("doctor exits with %d:\n%s", code, said)
		}
		if said := c.must("m2", "clusterd", "join", strings.TrimSpace(c.ctl("token", "create"))); !strings.Contains(said, "certificate renewed") {
			t.Errorf("join says: %s", said)
		}
		healed()
	})
	if is := volumes(); is != was {
		t.Errorf("volumes were\n%sand are\n%s", was, is)
	}
}

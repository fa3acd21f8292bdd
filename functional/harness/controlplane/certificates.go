package controlplane

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// PKIDir has the certificates and keys of a machine.
const PKIDir = "/var/lib/clusterd/pki/"

// ShiftCertificate signs a machine's certificate again with its dates moved, by the authority
// that m1 holds. Lab machines share the host's clock, so that can't be set instead.
func ShiftCertificate(c *cluster.Cluster, machine, name, authority string, by time.Duration) {
	c.Helper()
	SignAgain(c, machine, name, authority, func(cert *x509.Certificate) {
		cert.NotBefore = cert.NotBefore.Add(by)
		cert.NotAfter = cert.NotAfter.Add(by)
	})
}

// SignAgain changes a certificate in a machine's directory of credentials.
func SignAgain(c *cluster.Cluster, machine, name, authority string, change func(*x509.Certificate)) {
	c.Helper()
	pair := func(machine, name string) tls.Certificate {
		both := []byte(c.Must(machine, "cat", PKIDir+name+".crt", PKIDir+name+".key"))
		pair, err := tls.X509KeyPair(both, both)
		if err != nil {
			c.Fatal(err)
		}
		return pair
	}
	cert := pair(machine, name).Leaf
	issuer := pair("m1", authority)
	change(cert)
	der, err := x509.CreateCertificate(rand.Reader, cert, issuer.Leaf, cert.PublicKey, issuer.PrivateKey)
	if err != nil {
		c.Fatal(err)
	}
	c.Pipe(machine, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), "cat >"+PKIDir+name+".crt")
}

// KeysState is the API's answer about the rotation that is under way.
func KeysState(c *cluster.Cluster, machine string) string {
	const url = "http://clusterd/clusterd/v1/keys"
	seen, _ := c.On(machine, "curl", "-s", "--unix-socket", "/run/clusterd/clusterd.sock", url)
	return seen
}

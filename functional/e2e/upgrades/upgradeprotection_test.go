package upgrades

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// trustNobody adds a rule with a key that has signed nothing.
func trustNobody(c *cluster.Cluster, pattern string) {
	c.Helper()
	key, err := x509.MarshalPKIXPublicKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public())
	if err != nil {
		c.Fatal(err)
	}
	c.Ctl("image", "trust", "--yes", pattern, "--public-key",
		c.File("nobody.pub", string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: key}))))
}

package functional

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"strings"
)

// trustNobody adds a rule with a key that has signed nothing.
func (c *cluster) trustNobody(pattern string) {
	c.Helper()
	key, err := x509.MarshalPKIXPublicKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public())
	if err != nil {
		c.Fatal(err)
	}
	c.ctl("image", "trust", "--yes", pattern, "--public-key", c.file("nobody.pub", string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: key}))))
}

func (c *cluster) comesToPrint(want string, args ...string) {
	c.Helper()
	c.eventually(strings.Join(args, " ")+" prints "+want, copyFailover, func() (string, bool) {
		r := c.try(args...)
		return r.String(), strings.Contains(strings.Join(strings.Fields(r.stdout), " "), want)
	})
}

// comesToHaveProblem looks at all problems. The screen of status has only the first few, and a host
// with little free disk space adds one for each machine.
func (c *cluster) comesToHaveProblem(want string) {
	c.Helper()
	c.comesToPrint(want, "status", "--output", "json")
}

package functional

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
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

// trustIdentities adds a rule with a pattern of identities, none of which has signed anything.
func (c *cluster) trustIdentities(pattern string) {
	c.Helper()
	root := c.file("root.json", `{"mediaType":"application/vnd.dev.sigstore.trustedroot+json;version=0.1","certificateAuthorities":[{}]}`)
	c.ctl("image", "trust", "--yes", pattern, "--identity-pattern", "*@example.org", "--issuer", "https://login.example.org", "--trusted-root", root)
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

// protectionAvoidsOldMachine has addRule make a rule that the last control machine of an earlier release
// ignores. That machine doesn't lead any more, and gets no new version of a unit, even through its
// own API. What it runs goes on, and is reported.
func (c *cluster) protectionAvoidsOldMachine(release, old, ignored string, addRule func(pattern string)) {
	c.Helper()
	const image = "localhost/guarded"
	file := func(name, version string) string {
		return c.file(name+".container", "[Container]\nImage="+image+"\nPull=never\nRunInit=yes\nExec=sleep 999"+version+"\n[X-Cluster]\nMachineID="+old+"\n")
	}
	c.must(old, "sh", "-c", "nsrun pull -q busybox && nsrun tag busybox "+image)
	c.ctl("start", file("guarded", "1"))
	was := c.identity(old, "guarded.service")

	addRule(image)
	c.eventually("an upgraded machine leads", soon, func() (string, bool) {
		_, leader, err := c.members(c.at)
		return fmt.Sprint(leader, err), leader != "" && leader != old
	})
	c.comesToHaveProblem("has guarded.service, but its clusterd is too old to enforce " + ignored)
	c.comesToHaveProblem("is a control machine, but its clusterd is too old")

	why := "is too old for " + ignored
	c.comesToPrint(why, "start", "--dry-run", file("unguarded", "1"))
	c.with(release, old).refused(6, []string{why}, "start", file("unguarded", "1"))
	c.comesToPrint(why, "explain", "unguarded")
	c.ctl("start", "--replace", "--no-block", file("guarded", "2"))
	c.comesToHaveProblem("rolled back")
	if now := c.identity(old, "guarded.service"); now != was {
		c.Errorf("the unit that ran there was %s, and is %s", was, now)
	}
	c.ctl("destroy", "guarded", "unguarded")
	c.ctl("image", "untrust", "--yes", image)
}

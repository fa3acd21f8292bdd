package enroll

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry/version"
)

// sudoersFile is a word of sh: the rule that release 0.5 wrote for a user whose sudo asks for a password.
const sudoersFile = `"/etc/sudoers.d/zz-clusterd-$(printf %s "$SUDO_USER" | tr . %)"`

// staysAtPrevious reports whether a machine will run release 0.5, which takes no certificate through ssh.
func (p *Plan) staysAtPrevious(c *change) bool {
	runs := c.Installed
	pkg, err := p.Packages.For(c.Facts)
	if c.enters && err == nil && sshhost.CompareVersions(pkg.Version, runs) > 0 {
		runs = pkg.Version
	}
	return runs != "" && sshhost.IsBefore(runs, version.Current.String())
}

// checkPreviousAccess refuses a machine with release 0.5 that the client has to connect through, and can't.
func (p *Plan) checkPreviousAccess(c *change) {
	isEntrance := p.Cluster == "" && (c.control || c.Machine == p.founder)
	isLocked := c.Login.SudoPassword && !c.TakesCertificate && !c.granted
	if isEntrance && isLocked {
		p.refuse(c.Machine, "its sudo asks for a password, and clusterd %v takes no certificate through ssh; log in as root, or use a certificate with port 7421: clusterctl help security", version.Previous)
	}
}

package control

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// Caller is the client that makes a call.
type Caller struct {
	ID    pki.Identity
	Local bool              // over the unix socket
	UID   uint32            // when local
	From  string            // the address; "local" on any unix socket
	Cert  *x509.Certificate // nil when local
	Sets  []string          // of a deployer
	Web   bool              // a session of the published page; it has no Cert
	Err   error             // why a certificate of ours gives no role; id is then empty

	Operation string // the operation on volumes that acts for the caller; empty: none
	Person    string // who says that they use root's account; nothing has verified it, so it gives no right
}

// Author is the name that the history of a change shows.
func (c Caller) Author() string { return cmp.Or(c.Person, c.ID.Name) }

func (c Caller) String() string {
	switch {
	case c.Local:
		return c.ID.Name + " on this machine"
	case c.ID.Role == api.Stranger:
		return "a client with a certificate of another CA"
	}
	return fmt.Sprintf("%s with role %s", c.ID.Name, c.ID.Role)
}

// IsMachine says whether the caller has shown the certificate of a machine of the cluster.
func (c Caller) IsMachine() bool {
	return c.Err == nil && (c.ID.Role == pki.Machine || c.ID.Role == pki.Control)
}

// Operates reports whether the caller may change units.
func (c Caller) Operates() bool { return c.ID.Role == pki.Operator || c.ID.Role == pki.Admin }

// IsDeployer reports whether the caller's rights end at its sets.
func (c Caller) IsDeployer() bool { return c.ID.Role == pki.Deployer }

// Sees reports whether what belongs to a set exists for the caller. Empty stands for no set.
func (c Caller) Sees(set string) bool { return !c.IsDeployer() || slices.Contains(c.Sets, set) }

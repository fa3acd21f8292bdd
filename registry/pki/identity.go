package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// Role is what a certificate lets its owner do.
type Role = apitypes.Role

// The roles; [apitypes.Role] describes each.
const (
	Machine  = apitypes.Machine
	Control  = apitypes.Control
	Peer     = apitypes.Peer
	Viewer   = apitypes.Viewer
	Operator = apitypes.Operator
	Admin    = apitypes.Admin
	Deployer = apitypes.Deployer
)

// People are the roles of people, the least first: each may do what the one before may.
// Deployer is outside this order.
func People() []Role { return apitypes.People() }

// isIssued says whether certificates are made for r.
func isIssued(r Role) bool {
	return r == Machine || r == Control || r == Peer || r.IsPerson()
}

// Identity is whom a certificate is about. Name is a machine's id or an
// operator's name.
type Identity struct {
	Cluster string
	Role    Role
	Name    string
	// Worker marks a Machine that never becomes a control machine.
	Worker bool
}

// workerRole is how a certificate spells the role of a worker.
const workerRole = "worker"

func (id Identity) roleText() string {
	if id.Worker {
		return workerRole
	}
	return string(id.Role)
}

const scheme = "clusterd"

func (id Identity) String() string {
	return scheme + "://" + id.Cluster + "/" + id.roleText() + "/" + id.Name
}

func (id Identity) uri() *url.URL {
	return &url.URL{Scheme: scheme, Host: id.Cluster, Path: "/" + id.roleText() + "/" + id.Name}
}

// Check refuses an identity that would not be read back as it was written.
func (id Identity) Check() error {
	switch {
	case id.Cluster == "" || strings.Trim(id.Cluster, nameCharacters) != "":
		return fmt.Errorf("cluster id %q: want letters, digits, '.', '_' and '-'", id.Cluster)
	case !isIssued(id.Role):
		return fmt.Errorf("role %q: there is no such role", id.Role)
	case id.Worker && id.Role != Machine:
		return fmt.Errorf("role %q: a worker can't have it", id.Role)
	case id.Name == "" || strings.Trim(id.Name, nameCharacters) != "":
		return fmt.Errorf("name %q: want letters, digits, '.', '_' and '-'", id.Name)
	}
	return nil
}

const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

// ErrNoIdentity says that a certificate names no identity of ours.
var ErrNoIdentity = errors.New("the certificate carries no clusterd identity")

// IdentityOf reads the identity from a certificate. It does not verify the
// certificate; Credentials.Verify does both.
func IdentityOf(cert *x509.Certificate) (Identity, error) {
	var found []Identity
	for _, u := range cert.URIs {
		if u.Scheme != scheme {
			continue
		}
		role, name, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		id := Identity{Cluster: u.Host, Role: Role(role), Name: name}
		if role == workerRole {
			id.Role, id.Worker = Machine, true
		}
		if err := id.Check(); err != nil {
			return Identity{}, fmt.Errorf("%w: %s: %v", ErrNoIdentity, u, err)
		}
		found = append(found, id)
	}
	if len(found) != 1 {
		return Identity{}, ErrNoIdentity
	}
	return found[0], nil
}

// IsWorker reports whether a certificate is a worker's. It does not verify the certificate.
func IsWorker(cert *x509.Certificate) bool {
	id, err := IdentityOf(cert)
	return err == nil && id.Worker
}

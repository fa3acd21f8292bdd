package apitypes

import "slices"

// Role is what a certificate lets its owner do.
type Role string

// The roles of machines and of people.
const (
	Machine Role = "machine" // a machine, for itself
	Control Role = "control" // a machine that holds the keys of the CAs
	Peer    Role = "peer"    // an etcd member, to other members; of the peer CA only

	Viewer   Role = "viewer"   // a person who may read everything but secrets
	Operator Role = "operator" // a person who may also run units, and manage machines as far as that requires
	Admin    Role = "admin"    // a person who may do anything

	Deployer Role = "deployer" // a person or a CI job who may run confined units in some applications, and sees no others
)

// People are the roles of people, the least first: each may do what the one before may.
// Deployer is outside this order.
func People() []Role { return []Role{Viewer, Operator, Admin} }

// IsPerson says whether r is the role of a person, whose rights can be revoked.
func (r Role) IsPerson() bool { return r == Deployer || slices.Contains(People(), r) }

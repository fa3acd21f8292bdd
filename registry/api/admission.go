package api

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// SettingsChange is what an operator changes of a machine's settings. Nil and
// empty fields change nothing.
type SettingsChange struct {
	Cordon   *bool             `json:"cordon,omitempty"`   // take no further units
	Drain    *bool             `json:"drain,omitempty"`    // and give away those it has
	Metadata map[string]string `json:"metadata,omitempty"` // set, or replaced
	Unset    []string          `json:"unset,omitempty"`    // metadata keys to remove, including the machine's own
	Reset    []string          `json:"reset,omitempty"`    // keys that go back to the machine's own values
	// Deadline is, with Drain, how long running jobs are waited for; 0: until they end.
	Deadline time.Duration `json:"deadlineNanoseconds,omitempty"`
}

// String says in a few words what changes.
func (c SettingsChange) String() string {
	var parts []string
	say := func(on *bool, yes, no string) {
		switch {
		case on != nil && *on:
			parts = append(parts, yes)
		case on != nil:
			parts = append(parts, no)
		}
	}
	say(c.Cordon, "cordon", "end the cordon")
	say(c.Drain, "drain", "end the drain")
	for _, key := range slices.Sorted(maps.Keys(c.Metadata)) {
		parts = append(parts, key+"="+c.Metadata[key])
	}
	for _, key := range c.Unset {
		parts = append(parts, "unset "+key)
	}
	for _, key := range c.Reset {
		parts = append(parts, "reset "+key)
	}
	return strings.Join(parts, ", ")
}

// TokenRequest asks for a join token. TTL 0 means an hour, which is also the
// maximum.
type TokenRequest struct {
	TTL time.Duration `json:"ttlNanoseconds,omitempty"`
}

// TokenReply is a join token in the text form that `clusterd join` takes. It
// lets one machine in, once.
type TokenReply struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
}

// JoinRequest spends a token. It goes over a connection whose client
// certificate, which may be self-signed, has the same key as CSR.
type JoinRequest struct {
	Secret   string             `json:"secret"`
	Machine  apitypes.MachineID `json:"machine"`
	Hostname string             `json:"hostname"`
	Address  string             `json:"address"` // IP address other machines will reach it at
	CSR      []byte             `json:"csr"`     // PEM
	// Replace first removes the silent machine that has this id, or else this host name.
	Replace bool `json:"replace,omitempty"`
	// Certificate, in PEM, is the machine's present one, for the key of CSR, if that has expired or
	// is not yet valid. The machine then keeps its place. Only an expired one needs Secret.
	Certificate []byte `json:"certificate,omitempty"`
}

// OwnIdentity is how a clone becomes a machine of its own. The reboot is for journald, which
// keeps its files by the machine's id.
const OwnIdentity = "systemd-id128 new >/etc/machine-id && clusterd join TOKEN && reboot"

// Joined is what makes a machine one of the cluster's.
type Joined struct {
	Cluster     string   `json:"cluster"`
	CA          []byte   `json:"ca"`          // PEM
	Certificate []byte   `json:"certificate"` // PEM, for role machine
	GossipKey   []byte   `json:"gossipKey"`   // 32 bytes
	APIs        []string `json:"apis"`        // host:port of the control machines' APIs
	Gates       []string `json:"gates"`       // host:port of their gates
	Gossip      []string `json:"gossip"`      // host:port of gossip peers
	KeyPrefix   string   `json:"keyPrefix"`   // of the cluster's records in etcd
	// Replaced was removed for this machine. Namesake has its host name, is silent, and stays.
	Replaced apitypes.MachineID `json:"replaced,omitempty"`
	Namesake apitypes.MachineID `json:"namesake,omitempty"`
	// Renewed says that the machine was in the cluster, and only its certificate is new.
	Renewed bool `json:"renewed,omitempty"`
}

// RenewRequest asks for a certificate for the caller's own identity, with a key
// that may be new.
type RenewRequest struct {
	CSR []byte `json:"csr"` // PEM
}

// Renewed is a certificate with the authority that issued it, both PEM.
type Renewed struct {
	CA          []byte `json:"ca"`
	Certificate []byte `json:"certificate"`
}

// ControlRequest asks for what a control machine holds. Only a machine that
// has a record under cluster/members/ gets it.
type ControlRequest struct {
	CSR []byte `json:"csr"` // PEM, for the control certificate
}

// ControlCredentials are the keys of both authorities and a control
// certificate, all PEM. Their holder can make any certificate.
type ControlCredentials struct {
	CA          []byte `json:"ca"`
	CAKey       []byte `json:"caKey"`
	PeerCA      []byte `json:"peerCA"`
	PeerCAKey   []byte `json:"peerCAKey"`
	Certificate []byte `json:"certificate"`
}

// Operator is a person's certificate. A person may have several. For a person whose
// certificates were never seen, only the revocation is known.
type Operator struct {
	Name    string    `json:"name"`
	Role    string    `json:"role,omitempty"` // viewer, operator, admin, deployer
	State   string    `json:"state"`          // valid, expired, revoked
	Serial  string    `json:"serial,omitempty"`
	Issued  time.Time `json:"issued,omitzero"`
	Expires time.Time `json:"expires,omitzero"`
	MadeBy  string    `json:"madeBy,omitempty"` // empty: not recorded
	// When the person's certificates were revoked last, by whom and why. Those issued
	// later are valid.
	Revoked    time.Time `json:"revoked,omitzero"`
	RevokedBy  string    `json:"revokedBy,omitempty"`
	RevokedWhy string    `json:"revokedWhy,omitempty"`
	// Sets are those in which a deployer has rights.
	Sets []string `json:"sets,omitempty"`
}

// The states of an Operator.
const (
	OperatorValid   = "valid"
	OperatorExpired = "expired"
	OperatorRevoked = "revoked"
)

// Operators is a list by name, each person's newest certificate first.
type Operators struct {
	Operators []Operator    `json:"operators"`
	Stale     time.Duration `json:"staleNanoseconds,omitempty"`
}

// OperatorMade tells the cluster of a certificate that was made, in PEM.
type OperatorMade struct {
	Certificate []byte `json:"certificate"`
}

// Revocation is the answer to a revocation.
type Revocation struct {
	Ended int `json:"ended"` // how many known certificates were valid until now
}

// Operators lists the certificates of people.
func (c *Client) Operators(ctx context.Context) (Operators, error) {
	return OperatorsCall.Do(ctx, c, None{})
}

// NoteOperator adds a new certificate to the list.
func (c *Client) NoteOperator(ctx context.Context, made OperatorMade) error {
	return NoteOperatorCall.Send(ctx, c, made)
}

// RevokeOperator ends all rights that a person's certificates give, at once.
func (c *Client) RevokeOperator(ctx context.Context, name string) (Revocation, error) {
	return RevokeOperatorCall.At(name).Do(ctx, c, None{})
}

package api

import (
	"context"
	"time"
)

// Operator is a person's certificate. A person may have several. For a person whose
// certificates were never seen, only the revocation is known.
type Operator struct {
	Name    string    `json:"name"`
	Role    string    `json:"role,omitempty"` // viewer, operator, admin
	State   string    `json:"state"`          // valid, expired, revoked
	Serial  string    `json:"serial,omitempty"`
	Issued  time.Time `json:"issued,omitzero"`
	Expires time.Time `json:"expires,omitzero"`
	MadeBy  string    `json:"madeBy,omitempty"` // empty: made by older software, which didn't record it
	// When the person's certificates were revoked last, by whom and why. Those issued
	// later are valid.
	Revoked    time.Time `json:"revoked,omitzero"`
	RevokedBy  string    `json:"revokedBy,omitempty"`
	RevokedWhy string    `json:"revokedWhy,omitempty"`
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

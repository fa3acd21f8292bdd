package api

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// Secret is a text that units may name. Its value is never shown to operators.
type Secret struct {
	Name     string      `json:"name"`
	Revision uint64      `json:"revision"` // the current one; revisions start at 1, and each new value has a higher one
	Changed  time.Time   `json:"changed,omitzero"`
	Who      string      `json:"who,omitempty"`
	Units    []unit.Name `json:"units"`         // the units that name it
	Set      string      `json:"set,omitempty"` // that owns it; empty: none
	// OldUnits are those of Units that have another revision than the current one, or none.
	OldUnits []unit.Name `json:"oldUnits,omitempty"`
	// TakenBack is its last change, if a unit failed with that. Changed and Who describe that change.
	TakenBack *SecretTakenBack `json:"takenBack,omitempty"`
}

// SecretTakenBack is a revision of a secret that is no longer the current one, because a unit
// failed with it.
type SecretTakenBack struct {
	Revision uint64    `json:"revision"`
	Unit     unit.Name `json:"unit,omitempty"`
	Why      string    `json:"why"`
}

// Secrets is a list, as Units is.
type Secrets struct {
	Secrets []Secret      `json:"secrets"`
	Stale   time.Duration `json:"staleNanoseconds,omitempty"`
	Notice  string        `json:"notice,omitempty"`
}

// SecretMax is how many bytes a secret may have.
const SecretMax = apitypes.SecretBytesMax

// SecretText is a new value for a secret.
type SecretText struct {
	Text []byte `json:"text"`
	Why  string `json:"why,omitempty"`
}

// SecretSet is the answer to a SecretText.
type SecretSet struct {
	Revision uint64 `json:"revision"`
	// Changed is false if the secret already had this value.
	Changed bool `json:"changed"`
	// Units are the units that got a new version, each with the generation that a
	// client waits for.
	Units []Unit   `json:"units"`
	Notes []string `json:"notes,omitempty"`
	// Repositories names the given secrets that describe a repository for backups.
	Repositories []string `json:"repositories,omitempty"`
}

// Limits of SecretValues, which are written in one transaction.
const (
	SecretValuesMax     = 16
	SecretValuesSizeMax = 1 << 20 // bytes of all values
)

// SecretValues are new values for secrets that change together: each unit gets one new version,
// and if a unit fails with it, all of the values are taken back.
type SecretValues struct {
	Secrets []SecretValue `json:"secrets"`
	// Set is the set that owns the secrets. Empty: existing secrets keep their owner, and new ones
	// belong to no set, or to the deployer's.
	Set string `json:"set,omitempty"`
	Why string `json:"why,omitempty"`
}

// SecretValue is a new value for the secret of that name.
type SecretValue struct {
	Name string `json:"name"`
	Text []byte `json:"text"`
}

// SecretsSet is the answer to SecretValues.
type SecretsSet struct {
	Secrets []SecretResult `json:"secrets"` // in the request's order
	Units   []Unit         `json:"units"`   // as those of SecretSet
	Notes   []string       `json:"notes,omitempty"`
	// Repositories names the given secrets that describe a repository for backups.
	Repositories []string `json:"repositories,omitempty"`
}

// SecretResult is a secret after it was set.
type SecretResult struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"`
	Changed  bool   `json:"changed"` // false if it already had this value
	// Tightens says that the value lacks a line that it had. As a route's password=, it then refuses a user.
	Tightens bool `json:"tightens,omitempty"`
	// OldUnits name the secret and lack this revision. Only StoreSecretsCall and its dry run list them.
	OldUnits []unit.Name `json:"oldUnits,omitempty"`
}

// UnitSecretsRequest is sent by a machine, for a unit that is assigned to it.
type UnitSecretsRequest struct {
	Unit unit.Name `json:"unit"`
}

// UnitSecrets are the values of the unit's secrets, in the revisions that the
// machine's assignment has.
type UnitSecrets struct {
	Secrets map[string]SecretRevision `json:"secrets"`
}

// SecretRevision is the current or an earlier value of a secret.
type SecretRevision struct {
	Revision uint64 `json:"revision"`
	Text     []byte `json:"text"`
}

// Secrets lists the secrets, by name.
func (c *Client) Secrets(ctx context.Context) (Secrets, error) {
	return SecretsCall.Do(ctx, c, None{})
}

// SetSecret makes or changes a secret; the units that name it get a new version.
func (c *Client) SetSecret(ctx context.Context, name string, text SecretText) (SecretSet, error) {
	return SetSecretCall.At(name).Do(ctx, c, text)
}

// SetSecrets makes or changes several secrets in one step.
func (c *Client) SetSecrets(ctx context.Context, values SecretValues) (SecretsSet, error) {
	return SetSecretsCall.Do(ctx, c, values)
}

// RemoveSecret removes a secret, which is refused while units name it.
func (c *Client) RemoveSecret(ctx context.Context, name string) error {
	return RemoveSecretCall.At(name).Send(ctx, c, None{})
}

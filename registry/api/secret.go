package api

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/unit"
)

// Secret is a text that units may name. Its value is never shown to operators.
type Secret struct {
	Name     string      `json:"name"`
	Revision uint64      `json:"revision"` // starts at 1, and grows with each new value
	Changed  time.Time   `json:"changed,omitzero"`
	Who      string      `json:"who,omitempty"`
	Units    []unit.Name `json:"units"` // the units that name it
}

// Secrets is a list, as Units is.
type Secrets struct {
	Secrets []Secret      `json:"secrets"`
	Stale   time.Duration `json:"staleNanoseconds,omitempty"`
	Notice  string        `json:"notice,omitempty"`
}

// SecretMax is how many bytes a secret may have.
const SecretMax = secret.SizeMax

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
	Units []Unit `json:"units"`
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

// RemoveSecret removes a secret, which is refused while units name it.
func (c *Client) RemoveSecret(ctx context.Context, name string) error {
	return RemoveSecretCall.At(name).Send(ctx, c, None{})
}

// UnitSecrets gets the values of a unit's secrets, for the machine it is assigned to.
func (c *Client) UnitSecrets(ctx context.Context, r UnitSecretsRequest) (UnitSecrets, error) {
	return UnitSecretsCall.Do(ctx, c, r)
}

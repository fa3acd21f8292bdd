package secrets

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// storeSecrets makes values the current ones, and changes no unit: a release follows.
func (h handlers) storeSecrets(r *handler.Request, given api.SecretValues) (*api.SecretsSet, error) {
	r.Audit.Because(given.Why)
	var t transaction
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) (_ []registry.Precondition, _ []registry.Op, err error) {
		t, err = h.planStore(p, r.Caller, given)
		return t.preconditions, t.ops, cmp.Or(err, t.checkConsent(r))
	}); err != nil {
		return nil, err
	}
	for _, s := range t.answer.Secrets {
		if s.Changed {
			r.Audit.Add("secret", s.Name, "revision", s.Revision)
		}
	}
	r.Audit.Skip = len(t.ops) == 0
	return &t.answer, nil
}

func (h handlers) dryRunStoreSecrets(r *handler.Request, given api.SecretValues) (*api.SecretsSet, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	t, err := h.planStore(p, r.Caller, given)
	return &t.answer, err
}

// planStore is planValues for values that a release is to give to units.
func (h handlers) planStore(p *status.Snapshot, caller control.Caller, given api.SecretValues) (t transaction, err error) {
	if err := checkValues(caller, given); err != nil {
		return t, err
	}
	box, err := h.box()
	if err != nil {
		return t, err
	}
	if t, err = planValues(p, box, caller, given, revisionsInUse(p, box, given.Secrets)); err != nil {
		return t, err
	}
	t.answer.Units, t.answer.Notes = []api.Unit{}, nil // the notes guess at names, from units that the release has yet to bring
	for name, u := range p.UnitRecords.Stored() {
		named := p.Files.About(p.View, unit.Hash(u.GetFile()), name).Secrets
		for i, s := range t.answer.Secrets {
			if slices.Contains(named, s.Name) && u.GetSecrets()[s.Name] != s.Revision {
				t.answer.Secrets[i].OldUnits = append(s.OldUnits, name)
			}
		}
	}
	return t, nil
}

// revisionsInUse finds the values that units still have as earlier revisions, as after a release
// that has failed. A new revision would restart those units for nothing.
func revisionsInUse(p *status.Snapshot, box *secret.Box, values []api.SecretValue) map[string]uint64 {
	found, opened := map[string]uint64{}, map[string]bool{}
	for _, u := range p.UnitRecords.Stored() {
		for _, v := range values {
			s, revision := p.Secrets.Record(v.Name), u.GetSecrets()[v.Name]
			if revision <= found[v.Name] || revision >= s.GetRevision() || s.GetReverting() || opened[registry.SealedKey(v.Name, revision)] {
				continue
			}
			opened[registry.SealedKey(v.Name, revision)] = true
			if text, err := openSecret(p.View, box, v.Name, revision); err == nil && bytes.Equal(text, v.Text) {
				found[v.Name] = revision
			}
		}
	}
	return found
}

// backTo returns a secret's record with an earlier revision as the current one.
func backTo(old *registry.Secret, revision uint64, caller control.Caller) *registry.Secret {
	next := proto.CloneOf(old)
	next.Previous, next.Failure = revision, nil
	next.TakenBack = fmt.Sprintf("%s applied the value of revision %d again", caller.Author(), revision)
	return next
}

package secrets

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// dryRunSetSecrets answers as setSecrets would, with the units as they are now.
func (h handlers) dryRunSetSecrets(r *handler.Request, given api.SecretValues) (*api.SecretsSet, error) {
	if err := checkValues(r.Caller, given); err != nil {
		return nil, err
	}
	box, err := h.box()
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	t, err := planValues(p, box, r.Caller, given, nil)
	if err == nil {
		err = t.checkConsent(r)
	}
	if err != nil {
		return nil, fmt.Errorf("set secret %s: %w", strings.Join(namesOf(given), ", "), err)
	}
	t.answer.Units = []api.Unit{}
	for name, u := range p.UnitRecords.Stored() {
		named := p.Files.About(p.View, unit.Hash(u.GetFile()), name).Secrets
		old := p.Secrets.Outdated(name, u, named)
		isLacking := func(s api.SecretResult) bool {
			return slices.Contains(old, s.Name) || s.Changed && slices.Contains(named, s.Name)
		}
		if slices.ContainsFunc(t.answer.Secrets, isLacking) && seesAll(p, r.Caller, name) {
			renewed, _ := unitstatus.Of(p).Get(name) // it is stored
			t.answer.Units = append(t.answer.Units, renewed)
		}
	}
	return &t.answer, nil
}

package secrets

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

func (h handlers) setSecret(r *handler.Request, given api.SecretText) (*api.SecretSet, error) {
	set, err := h.setSecrets(r, api.SecretValues{Secrets: []api.SecretValue{{Name: r.PathValue("secret"), Text: given.Text}}, Why: given.Why})
	if err != nil {
		return nil, err
	}
	return &api.SecretSet{
		Revision: set.Secrets[0].Revision, Changed: set.Secrets[0].Changed,
		Units: set.Units, Notes: set.Notes, Repositories: set.Repositories,
	}, nil
}

func (h handlers) setSecrets(r *handler.Request, given api.SecretValues) (*api.SecretsSet, error) {
	if err := checkValues(r.Caller, given); err != nil {
		return nil, err
	}
	r.Audit.Because(given.Why)
	box, err := h.box()
	if err != nil {
		return nil, err
	}
	names := namesOf(given)
	all := strings.Join(names, ", ")
	var t transaction
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) (_ []registry.Precondition, _ []registry.Op, err error) {
		t, err = planValues(p, box, r.Caller, given, nil)
		return t.preconditions, t.ops, cmp.Or(err, t.checkConsent(r))
	}); err != nil {
		return nil, fmt.Errorf("set secret %s: %w", all, err)
	}
	a := api.Apply{Why: cmp.Or(given.Why, "secret "+all+" changed"), OnTrial: map[string]uint64{}}
	for _, s := range t.answer.Secrets {
		if s.Changed {
			r.Audit.Add("secret", s.Name, "revision", s.Revision)
			a.OnTrial[s.Name] = s.Revision
		}
	}
	r.Audit.Skip = len(a.OnTrial) == 0
	if t.answer.Units, err = h.renewUnits(r, names, a); err != nil {
		return nil, fmt.Errorf("secret %s is set, but not all units that use it have it yet; run the same command again to finish: %w", all, err)
	}
	return &t.answer, nil
}

func namesOf(given api.SecretValues) (names []string) {
	for _, v := range given.Secrets {
		names = append(names, v.Name)
	}
	return names
}

// checkValues refuses what is wrong regardless of what the registry holds.
func checkValues(caller control.Caller, given api.SecretValues) error {
	if n := len(given.Secrets); n == 0 || n > api.SecretValuesMax {
		return api.BadRequest("%d secrets are given; give 1 to %d at once", n, api.SecretValuesMax)
	}
	if given.Set != "" {
		if err := pki.CheckSets([]string{given.Set}); err != nil {
			return api.BadRequest("%v", err)
		}
	}
	total := 0
	for i, v := range given.Secrets {
		if err := checkSecretName(caller, v.Name); err != nil {
			return err
		}
		if len(v.Text) == 0 || len(v.Text) > secret.SizeMax {
			return api.BadRequest("secret %s: it has %d bytes; give 1 byte to %d KiB", v.Name, len(v.Text), secret.SizeMax>>10)
		}
		if slices.ContainsFunc(given.Secrets[:i], func(other api.SecretValue) bool { return other.Name == v.Name }) {
			return api.BadRequest("secret %s is named twice; give one value for it", v.Name)
		}
		total += len(v.Text)
	}
	if total > api.SecretValuesSizeMax {
		return api.BadRequest("the secrets have %d bytes together, and at most %d MiB can be set at once; set them in several steps", total, api.SecretValuesSizeMax>>20)
	}
	return nil
}

// transaction gives secrets their new values.
type transaction struct {
	preconditions []registry.Precondition
	ops           []registry.Op
	answer        api.SecretsSet // without its units
	values        []unprotect.Value
}

func (t transaction) checkConsent(r *handler.Request) error {
	return r.Consent().Check(unprotect.In(unprotect.Change{Values: t.values}))
}

// planValues says what has to be written to give secrets these values; nothing for those that
// already have them. earlier is nil unless the values are for a release. A secret in it goes back to that
// revision, which has the value.
func planValues(p *status.Snapshot, box *secret.Box, caller control.Caller, given api.SecretValues, earlier map[string]uint64) (t transaction, err error) {
	own := newOwnership(p, caller, given.Set)
	growth := map[string]int{} // in bytes, by set
	for _, v := range given.Secrets {
		key := registry.SecretKey(v.Name)
		t.preconditions = append(t.preconditions, p.View.Unchanged(key))
		var old *registry.Secret
		if rec, ok := p.View.Get(key); ok {
			if old, err = registry.Decode[registry.Secret](rec); err != nil {
				return t, err
			}
		}
		owner, err := own.ownerOf(v.Name, old)
		if err != nil {
			return t, err
		}
		warnings, err := own.checkNewName(v.Name, owner, old)
		if err != nil {
			return t, err
		}
		t.answer.Notes = slices.Concat(t.answer.Notes, warnings, own.notes(v.Name, owner))
		if own.isRepository(v, owner) {
			t.answer.Repositories = append(t.answer.Repositories, v.Name)
		}
		current := registry.CurrentRevision(old)
		present, err := openSecret(p.View, box, v.Name, current)
		t.values = append(t.values, unprotect.Value{Secret: v.Name, Before: present, After: v.Text})
		if err == nil && bytes.Equal(present, v.Text) {
			t.answer.Secrets = append(t.answer.Secrets, api.SecretResult{Name: v.Name, Revision: current})
			continue
		}
		result := api.SecretResult{Name: v.Name, Changed: true, Tightens: lacksLine(v.Text, present)}
		if revision := earlier[v.Name]; revision != 0 {
			t.ops = append(t.ops, registry.Op{Key: key, Value: registry.Encode(backTo(old, revision, caller))})
			result.Revision = revision
			t.answer.Secrets = append(t.answer.Secrets, result)
			continue
		}
		if err := own.checkPasswords(v); err != nil {
			return t, err
		}
		next, unneeded := nextRecord(p, box, v.Name, old, (registry.OpsMin-1)/len(given.Secrets)-2)
		next.Who = caller.Author()
		next.Set = owner
		if earlier != nil {
			next.ReleasedFrom = cmp.Or(old.GetReleasedFrom(), next.Revision)
		}
		next.Claimed = own.staysClaimed(old)
		for _, revision := range unneeded {
			t.ops = append(t.ops, registry.Op{Delete: registry.Single(registry.SealedKey(v.Name, revision))})
		}
		sealed := &registry.Sealed{Text: box.Seal(v.Name, next.Revision, v.Text)}
		replaced, _ := p.View.Get(registry.SealedKey(v.Name, current))
		growth[owner] += len(registry.Encode(sealed)) - len(replaced.Value)
		t.ops = append(t.ops, registry.Op{Key: key, Value: registry.Encode(next)},
			registry.Op{Key: registry.SealedKey(v.Name, next.Revision), Value: registry.Encode(sealed)})
		result.Revision = next.Revision
		t.answer.Secrets = append(t.answer.Secrets, result)
	}
	if err := t.checkRoom(p.View, caller, growth); err != nil {
		return t, err
	}
	return t, checkUsers(p, given.Secrets)
}

// lacksLine reports whether a value lacks a line of an earlier one.
func lacksLine(value, earlier []byte) bool {
	has := map[string]bool{"": true}
	for line := range strings.Lines(string(value)) {
		has[strings.TrimSpace(line)] = true
	}
	for line := range strings.Lines(string(earlier)) {
		if !has[strings.TrimSpace(line)] {
			return true
		}
	}
	return false
}

// nextRecord returns a secret's record with a new revision, and up to deletesMax revisions that
// are no longer kept.
func nextRecord(p *status.Snapshot, box *secret.Box, name string, old *registry.Secret, deletesMax int) (next *registry.Secret, unneeded []uint64) {
	current, needed := registry.CurrentRevision(old), neededRevisions(p, name)
	next = &registry.Secret{Revision: old.GetRevision() + 1, Previous: current, ChangedUnixMs: p.Now.UnixMilli()}
	for revision := range needed { // versions may remember a secret of this name that was removed
		next.Revision = max(next.Revision, revision+1)
	}
	if old.GetPrevious() != 0 && isOnTrial(p, name, current) { // its units would go back past it, too
		next.Previous = old.Previous
	}
	if len(old.GetKept()) > 1 { // otherwise there is only the current one
		maps.Copy(needed, certificates.InService(p.View, box, name, p.Now))
	}
	next.Kept = []uint64{next.Revision}
	for _, revision := range old.GetKept() {
		if revision == current || revision == next.Previous || needed[revision] || len(unneeded) == deletesMax {
			next.Kept = append(next.Kept, revision)
		} else {
			unneeded = append(unneeded, revision)
		}
	}
	return next, unneeded
}

// isOnTrial reports whether a unit is still being watched with a new revision of a secret.
func isOnTrial(p *status.Snapshot, name string, revision uint64) bool {
	for _, u := range p.UnitRecords.Stored() {
		if registry.UnderWay(u) && u.Rollout.OnTrial[name] == revision {
			return true
		}
	}
	return false
}

// renewUnits gives the current revisions to the caller's units that lack one of these secrets'.
func (h handlers) renewUnits(r *handler.Request, names []string, a api.Apply) ([]api.Unit, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	renewed := map[unit.Name][]string{}
	for name, u := range p.UnitRecords.Stored() {
		about := p.Files.About(p.View, unit.Hash(u.GetFile()), name)
		old := p.Secrets.Outdated(name, u, about.Secrets)
		if slices.ContainsFunc(old, func(s string) bool { return slices.Contains(names, s) }) && seesAll(p, r.Caller, name) {
			a.Changes = append(a.Changes, api.Change{Name: name, Existing: true, NewSecrets: true})
			renewed[name] = slices.DeleteFunc(old, func(s string) bool { return s == about.BackupSecret })
		}
	}
	if len(a.Changes) == 0 {
		return []api.Unit{}, nil
	}
	a.Databases = databasesOf(p, renewed)
	applied, err := h.writeUnits(r, a)
	if err != nil {
		return nil, err
	}
	return applied.Units, nil
}

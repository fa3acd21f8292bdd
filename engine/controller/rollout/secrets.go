package rollout

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// secrets takes back the new values of secrets with which a unit has failed: first in the secrets'
// records, so that no new version gets them, and then in all units that have them. Each step
// follows from the records, so another leader continues it.
type secrets struct {
	records *state.Records

	reverting map[string]bool // the secrets whose units are still to go back
	blamed    state.Change    // of the secrets' records, in this pass
}

func newSecrets(records *state.Records) *secrets {
	return &secrets{records: records, reverting: map[string]bool{}}
}

// apply takes a record below registry.SecretsPrefix.
func (s *secrets) apply(name string, e registry.Event) {
	if !strings.Contains(name, "/") { // otherwise it is a value
		state.SetMember(s.reverting, name, state.ReadEvent[registry.Secret](s.records, e).GetReverting())
	}
}

// get returns a secret's record, and its guard; nil if there is none that can be read.
func (s *secrets) get(name string) (*registry.Secret, registry.Revision) {
	rec, ok := s.records.Get(registry.SecretKey(name))
	if !ok {
		return nil, 0
	}
	return state.Read[registry.Secret](s.records, rec), rec.Modified
}

// blame reports whether a group's verdict takes back secrets that are still current. The next
// decide returns that change. Secrets that were set together go back in one transaction.
func (s *secrets) blame(g *group, verdict rolling.Step) (found bool) {
	if g.Back || verdict.Why == "" {
		return false
	}
	i := slices.IndexFunc(g.units, func(u *state.Unit) bool { return string(u.Name) == verdict.Failure.GetUnit() })
	if i < 0 {
		return false
	}
	u, c := g.units[i], state.Change{}
	onTrial := u.Record.Rollout.GetOnTrial()
	for _, name := range slices.Sorted(maps.Keys(onTrial)) {
		secret, modified := s.get(name)
		if next := rolling.TakeSecretBack(secret, onTrial[name], verdict); next != nil {
			c.Put(registry.SecretKey(name), next, modified)
		}
	}
	if found = len(c.Ops) > 0; found && len(s.blamed.Ops) == 0 { // another group has its turn in the next pass
		c.Unit, c.Note, c.Reason = u.Name, "secret rolled back", verdict.Why
		s.blamed = c.Requires(u)
	}
	return found
}

// decide returns what has to be written about secrets that are taken back, and about their units.
// The units that other changes write are left for the next pass.
func (s *secrets) decide(now time.Time, others []state.Change) (changes []state.Change) {
	if len(s.blamed.Ops) > 0 {
		changes, s.blamed = append(changes, s.blamed), state.Change{}
	}
	if len(s.reverting) == 0 {
		return changes
	}
	takenBack, done := map[string]*registry.Secret{}, []state.Change{}
	for _, name := range state.SortedKeys(s.reverting) {
		if secret, modified := s.get(name); secret.GetReverting() {
			c := state.Change{Note: "secret rolled back from all units", Reason: name}
			takenBack[name], secret.Reverting = secret, false
			c.Put(registry.SecretKey(name), secret, modified)
			done = append(done, c)
		}
	}
	written := map[unit.Name]bool{}
	for _, c := range others {
		for _, name := range c.Units() {
			written[name] = true
		}
	}
	reverts := s.reverts(takenBack, now)
	if len(reverts) == 0 {
		return append(changes, done...)
	}
	return append(changes, slices.DeleteFunc(reverts, func(c state.Change) bool { return written[c.Unit] })...)
}

// reverts gives the current revisions to the units that have one that was taken back. This is
// rare, so the units are searched, and not indexed by their secrets.
func (s *secrets) reverts(takenBack map[string]*registry.Secret, now time.Time) (changes []state.Change) {
	names := state.SortedKeys(takenBack)
	for rec := range s.records.Range(registry.Prefix(registry.UnitsPrefix)) {
		if !slices.ContainsFunc(names, func(name string) bool { return bytes.Contains(rec.Value, []byte(name)) }) {
			continue
		}
		next := rolling.RevertSecrets(state.Read[registry.Unit](s.records, rec), takenBack, now)
		if next == nil {
			continue
		}
		c := state.Change{Unit: unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)), Note: "new version rolled back", Event: registry.EventTakenBack, Reason: next.Why}
		c.Put(rec.Key, next, rec.Modified)
		changes = append(changes, c)
	}
	return changes
}

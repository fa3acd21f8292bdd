package status

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Secrets reads the records of a snapshot's secrets, and says which units use them.
type Secrets struct {
	view    registry.View
	files   *Files
	units   *UnitRecords
	records map[string]*registry.Secret // caches Record
}

// SecretsIn are the names of the secrets that a unit's text names, sorted. Most texts
// name none, and aren't parsed for it.
func SecretsIn(name unit.Name, text []byte) (names []string) {
	if !bytes.Contains(text, []byte("ecret")) && !bytes.Contains(text, []byte("LoadCredential")) && !bytes.Contains(text, []byte("Backup")) {
		return nil
	}
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // such a unit doesn't run
	}
	for _, s := range loaded.File.Secrets(name) {
		names = append(names, s.Name)
	}
	return slices.Compact(names)
}

// Record is a secret's record, which the caller must not change; nil when there is none that can
// be read.
func (s *Secrets) Record(name string) *registry.Secret {
	record, looked := s.records[name]
	if !looked {
		record = registry.Lookup[registry.Secret](s.view, registry.SecretKey(name))
		if s.records == nil {
			s.records = map[string]*registry.Secret{}
		}
		s.records[name] = record
	}
	return record
}

// Outdated are those of the secrets named by a unit's text that are set, and of which the unit
// has another revision than the current one, or none.
func (s *Secrets) Outdated(user unit.Name, u *registry.Unit, named []string) (old []string) {
	if u.GetTarget() == registry.Target_GONE {
		return nil
	}
	for _, name := range named {
		current, has := registry.CurrentRevision(s.Record(name)), u.GetSecrets()[name]
		if current != 0 && current != has && (has != 0 || s.MayNewlyUse(user, u.GetSet(), name)) {
			old = append(old, name)
		}
	}
	return old
}

// MayNewlyUse reports whether a unit of a set may begin to use a secret, which may belong to another.
// Otherwise a deployer could create secrets under the names that other units are likely to use.
func (s *Secrets) MayNewlyUse(user unit.Name, set, secret string) bool {
	if strings.HasPrefix(secret, registry.LoginSecretPrefix) { // it is for pulls, and only admins may know it
		return false
	}
	if registry.IsDNSSecret(s.view, secret) {
		return false
	}
	owner, template := s.Record(secret).GetSet(), s.units.Template(user)
	return owner == "" || owner == cmp.Or(set, template.GetSet()) ||
		template.GetTarget() != registry.Target_GONE && template.GetSecrets()[secret] != 0 // its template had the secret before the set did
}

// Users are the units that name each secret, sorted. Until a new version has
// settled, the previous one counts too, because the unit may go back to it. So do the versions of
// releases under way.
func (s *Secrets) Users() map[string][]unit.Name {
	users := map[string][]unit.Name{}
	for name, u := range s.units.Stored() {
		named := s.files.About(s.view, unit.Hash(u.GetFile()), name).AllSecrets()
		for _, secret := range named {
			users[secret] = append(users[secret], name)
		}
		for _, k := range s.units.KeptRules(name, u) {
			if k.Password != "" {
				users[k.Password] = append(users[k.Password], name)
			}
		}
		if !registry.UnderWay(u) {
			continue
		}
		for _, secret := range s.files.About(s.view, unit.Hash(u.Rollout.Before.GetFile()), name).routeSecrets {
			users[secret] = append(users[secret], name)
		}
		for secret := range u.Rollout.Before.GetSecrets() {
			if !slices.Contains(named, secret) {
				users[secret] = append(users[secret], name)
			}
		}
	}
	for r := range UnderRelease(s.view) {
		for _, secret := range s.files.About(s.view, r.File, r.Name).AllSecrets() {
			users[secret] = append(users[secret], r.Name)
		}
	}
	for secret, names := range users {
		slices.Sort(names)
		users[secret] = slices.Compact(names)
	}
	return users
}

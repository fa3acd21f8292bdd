package unit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
	docker "github.com/clusterd/clusterd/unit/run"
)

// IsSecretName says whether a secret may have this name: letters, digits, dots, dashes
// and underscores, not beginning with a dot or a dash.
func IsSecretName(s string) bool { return option.IsSecretName(s) }

// Secret is a text that a unit names and doesn't bring along.
type Secret struct {
	Name       string // of the secret
	Credential string // by which the unit reads it below $CREDENTIALS_DIRECTORY
	Optional   bool   // the unit starts without it, too
	// File is where a container has it; empty: there is none, or it has a variable.
	File     string
	Variable string // or the placeholder of type=argument
	Line     int
	// ForBackup says that only the machine reads it, for Backup=. It has no Credential.
	ForBackup bool
}

// Secrets are what a service names by LoadCredential= without a path, and by --secret in
// a command that is nsrun, docker or podman, sorted by name. Those whose path the file gives itself,
// and those whose name only the machine knows, are left out.
func (f *File) Secrets(n Name) []Secret {
	if n.Type() != "service" {
		return nil
	}
	own := map[string]bool{} // credentials that come from elsewhere
	var found []Secret
	add := func(s Secret) {
		same := func(other Secret) bool { return other.Credential == s.Credential }
		if IsSecretName(s.Name) && !own[s.Credential] && !slices.ContainsFunc(found, same) {
			found = append(found, s)
		}
	}
	for _, v := range f.Values("Service", "LoadCredentialEncrypted") {
		id, _, _ := strings.Cut(v.Text, ":")
		own[id] = true
	}
	for _, v := range slices.Backward(f.Values("Service", "LoadCredential")) {
		id, from, _ := strings.Cut(n.secretName(v.Text), ":")
		add(Secret{Name: cmp.Or(from, id), Credential: id, Line: v.Line, Optional: true}) // as in systemd
		own[id] = true                                                                    // the last line counts
	}
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			for _, value := range flagValues(v.Text, "secret") {
				s, err := docker.Reader{}.Secret(value)
				if err != nil {
					continue
				}
				name := n.secretName(s.Name)
				add(Secret{Name: name, Credential: name, File: s.Target, Variable: s.Variable, Line: v.Line})
				for i := range found { // loaded for the command, too
					found[i].Optional = found[i].Optional && found[i].Credential != name
					if found[i].Credential == name && found[i].Variable == "" {
						found[i].Variable = s.Variable
					}
				}
			}
		}
	}
	for _, key := range []string{"SetCredential", "SetCredentialEncrypted"} {
		for _, v := range f.Values("Service", key) {
			id, _, _ := strings.Cut(v.Text, ":")
			for i := range found {
				found[i].Optional = found[i].Optional || found[i].Credential == id
			}
		}
	}
	found = append(found, backupSecrets(f, n)...)
	found = append(found, addressSecrets(f, n)...)
	slices.SortStableFunc(found, func(a, b Secret) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// secretName is what a name expands to for the unit. The result is not a valid name
// if only the machine, or an instance, can tell.
func (n Name) secretName(text string) string {
	if name, err := n.Expand(text); err == nil && !n.IsTemplate() {
		return name
	}
	return text
}

// ReloadsSecrets says whether a reload can give the service new values of its secrets: it has
// commands for one, and reads files, not variables.
func (f *File) ReloadsSecrets(n Name) bool {
	if len(f.Values("Service", "ExecReload")) == 0 {
		return false
	}
	fixed := func(s Secret) bool { return s.Variable != "" || strings.ContainsAny(s.File, " \t\"'\\%$;") }
	secrets := f.Secrets(n)
	return len(secrets) > 0 && !slices.ContainsFunc(secrets, fixed)
}

// ArgumentSecrets are the names of its secrets of type=argument. Their values are a part of its commands.
func (f *File) ArgumentSecrets(n Name) (names []string) {
	for _, s := range f.Secrets(n) {
		if docker.HasPlaceholder(s.Variable) {
			names = append(names, s.Name)
		}
	}
	return names
}

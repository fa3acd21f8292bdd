package rename

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/run"
)

// secretName is what a secret is called in the cluster.
func (r *renamer) secretName(short string) string {
	name := scope.Name(r.set, r.fixed(short))
	switch {
	case strings.Contains(short, "$"):
		r.fail(hasVariable(short), noVariable)
	case len(name) > objectMax:
		r.fail(tooLong("the secret's name", name, objectMax), shorter)
	}
	return name
}

// loadCredential takes a credential from the set's secret, and keeps the name that the unit reads.
func (r *renamer) loadCredential() string {
	id, from, _ := strings.Cut(r.Value, ":")
	if from = cmp.Or(from, id); isPath(from) {
		return id + ":" + r.beside(from)
	}
	return id + ":" + r.secretName(from)
}

// secret renames a value of --secret, and keeps the file or variable that the container reads.
func (r *renamer) secret(value string) string {
	short, options := run.CutSecretName(value)
	if short == "" || r.loads(short) {
		return value
	}
	r.secrets[r.fixed(short)] = true
	words := []string{r.secretName(short)}
	if options != "" {
		words = append(words, options)
	}
	if !strings.Contains(","+options, ",target=") {
		words = append(words, "target="+r.fixed(short))
	}
	return strings.Join(words, ",")
}

// loads says whether the unit has a credential of that name. Its containers then get that one.
func (r *renamer) loads(id string) bool {
	lines := slices.Concat(r.file.Values("Service", "LoadCredential"), r.file.Values("Service", "LoadCredentialEncrypted"))
	return slices.ContainsFunc(lines, func(v unit.Value) bool { return strings.HasPrefix(v.Text+":", id+":") })
}

package unprotect

import (
	"bytes"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/run"
)

// MayHaveSecret reports whether a container's text may have Secret= or --secret. It parses nothing.
func MayHaveSecret(text []byte) bool { return bytes.Contains(text, []byte("ecret")) }

// judgeSecrets finds the secrets whose variables or files a unit keeps, but with nothing in them. A
// secret can't be empty, so that is what a compose project becomes without its .env.
func (l *losses) judgeSecrets(t Text) {
	if !MayHaveSecret(t.Before) {
		return
	}
	after := deploy.NewFile(t.Name, "", t.After).Runs()
	remaining := after.Secrets(t.Name)
	for _, s := range deploy.NewFile(t.Name, "", t.Before).Runs().Secrets(t.Name) {
		fillsSamePlace := func(other unit.Secret) bool { return other.Variable == s.Variable && other.File == s.File }
		switch {
		case slices.ContainsFunc(remaining, fillsSamePlace):
		case run.HasPlaceholder(s.Variable):
			if variable, isEmpty := emptiedArgument(t, s.Variable); isEmpty {
				l.add(Secret, s.Name, "empties %s, which has the secret %s now", variable, s.Name)
			}
		case s.Variable != "" && isEmptied(after, s.Variable):
			l.add(Secret, s.Name, "empties %s, which has the secret %s now", s.Variable, s.Name)
		case s.File != "" && mountsEmptyFile(after, t.After, s.File):
			l.add(Secret, s.Name, "empties %s, which has the secret %s now", s.File, s.Name)
		}
	}
}

// placeholderOrSeparator matches the parts of a line that an empty value takes out, or quotes differently.
var placeholderOrSeparator = lazy.Regexp(`\{\{secret\.[^}]*\}\}|[\s"',\\]`)

// emptiedArgument says whether a line has lost a placeholder and is otherwise the same, and names
// its variable. NAME.2 is the second word of a value, which may just have become shorter.
func emptiedArgument(t Text, placeholder string) (variable string, isEmpty bool) {
	variable, _ = run.PlaceholderTarget(placeholder)
	if _, err := strconv.Atoi(strings.TrimPrefix(path.Ext(variable), ".")); err == nil {
		return variable, false
	}
	remaining := map[string]bool{}
	for line := range strings.Lines(string(t.After)) {
		remaining[placeholderOrSeparator().ReplaceAllString(line, "")] = true
	}
	for line := range strings.Lines(string(t.Before)) {
		if !strings.Contains(line, placeholder) {
			continue
		}
		literal := placeholderOrSeparator().ReplaceAllString(line, "")
		key, _, _ := strings.Cut(literal, "=")
		isDropped := literal == key+"=" && !bytes.Contains(t.After, []byte("\n"+literal)) // it had nothing else
		if remaining[literal] || isDropped {
			return variable, true
		}
	}
	return variable, false
}

// isEmptied says whether a container has a variable without a value, or is expressly without it.
func isEmptied(f *unit.File, variable string) bool {
	for _, annotation := range f.RunFlags("annotation") {
		names, unsets := strings.CutPrefix(annotation, run.UnsetEnv)
		if unsets && slices.Contains(strings.Split(names, ","), variable) {
			return true
		}
	}
	return slices.Contains(f.RunFlags("env"), variable+"=")
}

// mountsEmptyFile says whether a container gets an empty bundled file at a path.
func mountsEmptyFile(f *unit.File, text []byte, target string) bool {
	_, files := bundle.Cut(text)
	for _, mount := range slices.Concat(f.RunFlags("volume"), f.RunFlags("mount")) {
		parts := strings.FieldsFunc(mount, func(c rune) bool { return c == ':' || c == ',' || c == '=' })
		isEmptySource := func(file bundle.File) bool {
			isSource := func(part string) bool { return strings.HasSuffix(part, "/"+file.Path) }
			return file.Hash == unit.HashOf(nil) && slices.ContainsFunc(parts, isSource)
		}
		if slices.Contains(parts, target) && slices.ContainsFunc(files, isEmptySource) {
			return true
		}
	}
	return false
}

// KeepSecrets returns the revisions that a rollback uses in place of earlier ones: the present values of
// the secrets that somebody has set outside a release since then, unless these are named. Such a value
// may replace one that has leaked.
func KeepSecrets(view registry.View, earlier map[string]uint64, named api.Subjects) map[string]uint64 {
	kept := map[string]uint64{}
	for name, revision := range earlier {
		secret := registry.Lookup[registry.Secret](view, registry.SecretKey(name))
		current := registry.CurrentRevision(secret)
		onlyReleasesSince := secret.GetReleasedFrom() != 0 && revision+1 >= secret.ReleasedFrom
		if current > revision && !onlyReleasesSince && !named.Has(name) {
			kept[name] = current
		}
	}
	return kept
}

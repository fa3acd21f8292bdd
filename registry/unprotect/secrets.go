package unprotect

import (
	"bytes"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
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
		case s.Variable != "" && isEmptied(after, s.Variable):
			l.add(Secret, s.Name, "empties %s, which has the secret %s now", s.Variable, s.Name)
		case s.File != "" && mountsEmptyFile(after, t.After, s.File):
			l.add(Secret, s.Name, "empties %s, which has the secret %s now", s.File, s.Name)
		}
	}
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

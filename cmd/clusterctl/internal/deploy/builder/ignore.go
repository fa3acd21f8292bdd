package builder

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
)

// ignoreList is a .containerignore or .dockerignore file. It excludes what all build tools do.
type ignoreList struct{ *patternmatcher.PatternMatcher }

func parseIgnoreList(text string) (ignoreList, error) {
	var all []string
	for i, line := range strings.Split(text, "\n") { // the library's errors name no line
		patterns, readErr := ignorefile.ReadAll(strings.NewReader(line))
		_, parseErr := patternmatcher.New(patterns)
		_, globErr := path.Match(path.Join(patterns...), "") // the library checks only up to the first *
		if readErr != nil || parseErr != nil || globErr != nil {
			return ignoreList{}, fmt.Errorf("%d: %s is not a pattern; complete it, or escape its [ or ! with a backslash", i+1, strings.TrimSpace(line))
		}
		all = append(all, patterns...)
	}
	for i, pattern := range all {
		// Only docker takes **.md for a suffix. podman and buildah read **/.md, and copy README.md.
		if rest, ok := strings.CutPrefix(pattern, "**"); ok && rest != "." {
			all[i] = "**/" + rest // New cleans it
		}
	}
	matcher, err := patternmatcher.New(all)
	return ignoreList{matcher}, err
}

// excludes is false for a pattern that fails only when it is used: to hash too many files costs
// a build, to hash too few would miss a change.
func (l ignoreList) excludes(file string) bool {
	excluded, err := l.MatchesOrParentMatches(file)
	return err == nil && excluded
}

// mayIncludeBelow reports whether an exception may apply to a file in a directory. Other excluded
// directories are not entered: they may be large, or unreadable.
func (l ignoreList) mayIncludeBelow(dir string) bool {
	names := strings.Split(dir, "/")
	return slices.ContainsFunc(l.Patterns(), func(p *patternmatcher.Pattern) bool {
		pattern := p.String()
		for _, matchesSlash := range []string{"**", "[^"} {
			if before, _, found := strings.Cut(pattern, matchesSlash); found {
				pattern = before + "*"
			}
		}
		parts := strings.Split(pattern, "/")
		depth := min(len(parts), len(names))
		match, err := path.Match(path.Join(parts[:depth]...), path.Join(names[:depth]...))
		return p.Exclusion() && (match || err != nil)
	})
}

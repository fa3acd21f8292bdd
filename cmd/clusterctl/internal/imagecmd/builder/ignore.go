package builder

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// ignoreList is a .containerignore or .dockerignore file. The last pattern that matches decides.
type ignoreList []pattern

type pattern struct {
	parts     []string // between its slashes
	exception bool     // it begins with !
}

func parseIgnoreList(text string) (list ignoreList, _ error) {
	for i, line := range strings.Split(text, "\n") {
		if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
			continue
		}
		line, exception := strings.CutPrefix(strings.TrimSpace(line), "!")
		line = strings.TrimPrefix(path.Clean(strings.TrimSpace(line)), "/")
		if _, err := path.Match(line, ""); err != nil {
			return nil, fmt.Errorf("%d: %s is not a pattern; close its [, or write \\[", i+1, line)
		}
		if !exception {
			list = append(list, pattern{strings.Split(line, "/"), false})
			continue
		}
		// Within a name, as in **.go, ** matches slashes, too. Here that counts only for exceptions,
		// and generously: to hash too many files costs a build, to hash too few would miss a change.
		if before, _, deep := strings.Cut(line, "**"); deep && slices.ContainsFunc(strings.Split(line, "/"), func(p string) bool { return p != "**" && strings.Contains(p, "**") }) {
			line = before + "*"
		}
		list = append(list, pattern{strings.Split(line, "/"), true})
	}
	return list, nil
}

func (l ignoreList) excludes(file string) (excluded bool) {
	names := strings.Split(file, "/")
	for _, p := range l {
		if matches(p.parts, names, false) {
			excluded = !p.exception
		}
	}
	return excluded
}

// mayIncludeBelow reports whether an exception may apply to a file in a directory.
func (l ignoreList) mayIncludeBelow(dir string) bool {
	return slices.ContainsFunc(l, func(p pattern) bool { return p.exception && matches(p.parts, strings.Split(dir, "/"), true) })
}

// matches reports whether a pattern matches a path or a directory above it. If the path ends
// before the pattern does, the result is short.
func matches(parts, names []string, short bool) bool {
	switch {
	case len(parts) == 0:
		return true
	case len(names) == 0:
		return short
	case parts[0] == "**":
		return matches(parts[1:], names, short) || matches(parts, names[1:], short)
	}
	match, _ := path.Match(parts[0], names[0])
	return match && matches(parts[1:], names[1:], short)
}

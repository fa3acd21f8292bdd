package main

import (
	"go/scanner"
	"go/token"
	"slices"
	"strings"
)

// version is a file's text at one time, with its findings.
type version struct {
	lines    []string
	findings []finding
}

func readVersion(path, source string) (version, error) {
	findings, err := check(path, []byte(source))
	return version{lines: strings.Split(source, "\n"), findings: findings}, err
}

// shape is the code of a finding without its names, qualifiers, texts and comments.
func (v version) shape(f finding) (shape []token.Token) {
	code := []byte(strings.Join(v.lines[f.first-1:f.last], "\n"))
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(code)), code, nil, 0)
	for _, kind, _ := s.Scan(); kind != token.EOF; _, kind, _ = s.Scan() {
		if kind != token.IDENT && kind != token.PERIOD {
			shape = append(shape, kind)
		}
	}
	return shape
}

// withoutRenamed drops the findings whose lines have only got other names. Such a finding replaces an
// old one of the same rule and shape, in the same hunk. Each old finding stands for one new one.
func withoutRenamed(now, old version, hunks []hunk) []finding {
	unmatched := slices.Clone(old.findings)
	return slices.DeleteFunc(slices.Clone(now.findings), func(f finding) bool {
		i := slices.IndexFunc(unmatched, func(was finding) bool {
			replaces := func(h hunk) bool { return h.added.overlaps(f.span) && h.removed.overlaps(was.span) }
			return was.rule == f.rule && slices.ContainsFunc(hunks, replaces) && slices.Equal(old.shape(was), now.shape(f))
		})
		if i >= 0 {
			unmatched = slices.Delete(unmatched, i, i+1)
		}
		return i >= 0
	})
}

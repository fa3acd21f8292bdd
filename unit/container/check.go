package container

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Check is unit.File's Check for files that may be Quadlet files of podman: then what
// they become is checked as well, and what Render reports is among the
// problems. All of them point at the user's lines. The name is the unit's, or that of
// a Quadlet file.
func Check(name unit.Name, f *unit.File, o unit.CheckOptions) []unit.Problem {
	service, isFile := ServiceName(string(name))
	if !isFile {
		service = name
	}
	if !Has(f) && !isFile {
		return checkPlain(name, f, o)
	}
	problems := f.Check(service, o)
	if !Has(f) {
		problems = nil // there is nothing else to say about a file without its section
	}
	problems = withoutQuadlet(problems, f)
	rendered, err := Render(name, f)
	if err != nil {
		problems = append(problems, ProblemsOf(err)...)
	} else {
		for _, n := range rendered.notes {
			problems = append(problems, unit.Problem{SyntaxError: n, Warning: true})
		}
		problems = appendRendered(problems, service, rendered, o)
	}
	slices.SortStableFunc(problems, func(a, b unit.Problem) int { return cmp.Compare(a.Line, b.Line) })
	return problems
}

// checkPlain checks a plain unit as systemd gets it.
func checkPlain(name unit.Name, f *unit.File, o unit.CheckOptions) []unit.Problem {
	p := place(name, f)
	if len(p.dots)+len(p.wrong) == 0 {
		return f.Check(name, o)
	}
	placed, err := unit.Parse(string(name), p.text())
	if err != nil {
		return ProblemsOf(err)
	}
	wrong := func(q unit.Problem) bool {
		return slices.ContainsFunc(p.wrong, func(w unit.SyntaxError) bool { return w.Line == q.Line })
	}
	problems := slices.DeleteFunc(placed.Check(name, o), wrong)
	for _, w := range p.wrong {
		problems = append(problems, unit.Problem{SyntaxError: w})
	}
	slices.SortStableFunc(problems, func(a, b unit.Problem) int { return cmp.Compare(a.Line, b.Line) })
	return problems
}

// withoutQuadlet drops what is said of lines that only Render understands: a
// [Quadlet] section, and settings that it translates.
func withoutQuadlet(problems []unit.Problem, f *unit.File) []unit.Problem {
	its := map[int]bool{}
	for _, l := range lines(f.Bytes()) {
		_, translated := l.translated()
		its[l.first] = l.section == quadlet || translated
	}
	return slices.DeleteFunc(problems, func(p unit.Problem) bool { return its[p.Line] })
}

// appendRendered adds what is wrong with the text for systemd, except for what was
// found in the user's own lines already.
func appendRendered(problems []unit.Problem, name unit.Name, r *Rendered, o unit.CheckOptions) []unit.Problem {
	text, err := unit.Parse(string(name), r.Text)
	if err != nil {
		return append(problems, ProblemsOf(err)...)
	}
	o.Generated = true
	own := len(r.Lines) - strings.Count(string(r.Text[bytes.LastIndex(r.Text, []byte(standsAfter)):]), "\n")
	problems = append(problems, r.unknownSpecifiers...)
	for _, p := range text.Check(name, o) {
		if p.Line > own && (strings.HasPrefix(p.Key, "ExecStart") || p.Key == "ExecReload" && p.UnknownSpecifier) {
			continue // the keys that it comes from were judged
		}
		if p.Line > 0 && p.Line <= len(r.Lines) {
			p.Line = r.Lines[p.Line-1]
		}
		p.What = otherLine().ReplaceAllStringFunc(p.What, func(s string) string {
			n, err := strconv.Atoi(strings.TrimPrefix(s, "line "))
			if err != nil || n < 1 || n > len(r.Lines) {
				return s
			}
			return "line " + strconv.Itoa(r.Lines[n-1])
		})
		said := func(q unit.Problem) bool { return q.Line == p.Line && q.What == p.What }
		if !slices.ContainsFunc(problems, said) {
			problems = append(problems, p)
		}
	}
	return problems
}

// unknownSpecifiers finds percent signs that systemd would refuse in the commands, such as
// that of date +%F, and names the user's line.
func (r *renderer) unknownSpecifiers() (problems []unit.Problem) {
	for _, c := range r.commands {
		for _, p := range append([]part{c.first}, c.rest...) {
			letter, found := unit.UnknownSpecifier(p.text)
			if !found || slices.ContainsFunc(problems, func(said unit.Problem) bool { return said.Line == p.line }) {
				continue
			}
			problems = append(problems, unit.Problem{SyntaxError: unit.SyntaxError{
				File: r.file, Line: p.line, What: "systemd has no specifier %" + string(letter), Fix: "write %%" + string(letter) + " for a percent sign",
			}})
		}
	}
	return problems
}

// otherLine is how a problem names a line other than its own.
var otherLine = lazy.Regexp(`\bline [0-9]+\b`)

// ProblemsOf returns the problems that an error of Render or unit.Parse joins.
func ProblemsOf(err error) []unit.Problem {
	all := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all = joined.Unwrap()
	}
	var problems []unit.Problem
	for _, e := range all {
		var s *unit.SyntaxError
		if errors.As(e, &s) {
			problems = append(problems, unit.Problem{SyntaxError: *s})
		}
	}
	return problems
}

// Needs is the oldest systemd that ignores nothing of a unit's file, for a file that
// some version accepts; 0 when every version does. If not even the newest known version
// does, the result is one above that.
func Needs(name unit.Name, f *unit.File) int {
	ignores := func(systemd int) bool {
		return unit.Errors(Check(name, f, unit.CheckOptions{Systemd: systemd})) != nil
	}
	const first = 1 // older than all
	switch {
	case !ignores(first):
		return 0
	case ignores(unit.Newest):
		return unit.Newest + 1
	}
	return first + sort.Search(unit.Newest-first, func(i int) bool { return !ignores(first + i) })
}

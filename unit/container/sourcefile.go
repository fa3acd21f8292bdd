package container

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/run"
)

// sourceFile is the user's Quadlet file, with the errors and notes found in it. Its methods read and
// validate values. They add nothing to the rendered service; [renderer] does that.
type sourceFile struct {
	kind
	file   string // the name in errors
	unit   unit.Name
	f      *unit.File
	lines  []line
	header int // line of the section

	notes []unit.SyntaxError
	errs  []*unit.SyntaxError
}

func (s *sourceFile) fail(line int, what, fix string) {
	s.errs = append(s.errs, &unit.SyntaxError{File: s.file, Line: line, What: what, Fix: fix})
}

func (s *sourceFile) note(line int, what, fix string) {
	s.notes = append(s.notes, unit.SyntaxError{File: s.file, Line: line, What: what, Fix: fix})
}

// refuse notes what package run says of a value.
func (s *sourceFile) refuse(v unit.Value, key string, err error) {
	what, fix := suggest.Split(err)
	if fix == "" {
		fix = "see " + key + "= in podman-systemd.unit(5)"
	}
	s.fail(v.Line, key+"="+clip(bare(v.Text))+": "+what, fix)
}

// failed joins the errors in the order of their lines.
func (s *sourceFile) failed() error {
	slices.SortStableFunc(s.errs, func(a, b *unit.SyntaxError) int { return a.Line - b.Line })
	all := make([]error, len(s.errs))
	for i, e := range s.errs {
		all[i] = e
	}
	return errors.Join(all...)
}

// check looks at what must be true before the keys make sense.
func (s *sourceFile) check() {
	for _, l := range s.lines {
		if l.header >= 0 && l.section == s.Section && s.header == 0 {
			s.header = l.first
		}
	}
	sections := s.f.Sections()
	has := func(section string) bool { return slices.Contains(sections, section) }
	for _, k := range kinds() {
		if k.Section != s.Section && has(k.Section) {
			s.fail(s.header, fmt.Sprintf("[%s] and [%s] are in the same file", s.Section, k.Section),
				"write a file for each: NAME"+s.Suffix()+" and NAME"+k.Suffix())
		}
	}
	switch {
	case s.header == 0:
		s.fail(0, "it has no ["+s.Section+"] section", s.missing(sections))
	case s.Section == "Build":
		s.fail(s.header, "[Build] makes no unit", s.why)
	case s.why != "":
		s.fail(s.header, "["+s.Section+"] is not supported", s.why)
	case has(hidden + s.Section):
		s.fail(s.header, fmt.Sprintf("[%s] becomes [%s] for systemd, and there is one already", s.Section, hidden+s.Section), "rename one of them, or drop it")
	case has(hidden + quadlet):
		s.fail(s.header, "beside ["+s.Section+"], [X-Quadlet] is what a [Quadlet] section becomes", "rename it, or drop it")
	case s.unit.Type() != "service":
		s.fail(s.header, "["+s.Section+"] makes a service, and this is a ."+s.unit.Type(), "name the unit "+s.unit.Prefix()+".service")
	}
}

// missing is the fix for a file without its section; the name may only be spelt
// differently.
func (s *sourceFile) missing(sections []string) string {
	for _, written := range sections {
		if strings.EqualFold(written, s.Section) {
			return "write [" + s.Section + "], not [" + written + "]"
		}
	}
	if s.Section == Section {
		return "put one into it, with Image= and other keys of podman's Quadlet"
	}
	return "put one into it; it may be empty"
}

// words returns the words of a value; none if its quotes are wrong.
func (s *sourceFile) words(key string, v unit.Value) []string {
	words, err := split(v.Text)
	if err != nil {
		what, fix := suggest.Split(err)
		s.fail(v.Line, key+"=: "+what, fix)
	}
	return words
}

// isOn says whether a key of the section is yes, or returns unset if it is not given.
func (s *sourceFile) isOn(key string, unset bool) bool {
	v, given := s.f.Last(s.Section, key)
	on, _ := run.ParseBool(bare(v.Text))
	return on || unset && !given
}

// allowed says whether a value is supported. What systemd or the
// machine only fills in is not judged.
func (s *sourceFile) allowed(v unit.Value, key, text, fix string, allowed []string) bool {
	if slices.Contains(allowed, text) || variable(text) {
		return true
	}
	s.fail(v.Line, key+"="+clip(text)+" is not supported", fix)
	return false
}

// boolean is a value as yes or no; false when it is neither.
func (s *sourceFile) boolean(key string, v unit.Value) bool {
	on, ok := run.ParseBool(bare(v.Text))
	if !ok {
		s.fail(v.Line, key+"="+clip(v.Text)+" is neither yes nor no", "write one of them")
	}
	return on
}

// absolute says whether a path of the machine begins with a slash.
func (s *sourceFile) absolute(v unit.Value, key, path string) bool {
	if strings.HasPrefix(path, "/") || variable(path) && path[0] != '.' {
		return true
	}
	s.fail(v.Line, key+"="+clip(path)+" is not an absolute path, and on a machine the unit is in a directory of its own", "write the absolute path on the machine")
	return false
}

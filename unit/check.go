package unit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/lib/textcheck"
)

// Problem is one thing that Check finds.
type Problem struct {
	SyntaxError
	// Warning problems leave the unit usable; with others systemd would refuse
	// it, or ignore what the line asks for.
	Warning bool
	// Key is the setting whose name or value is wrong; empty if it is not about one setting.
	Key string
	// UnknownKey and UnknownSpecifier say that systemd lacks the setting, or a specifier in its value.
	UnknownKey, UnknownSpecifier bool
}

func (p Problem) String() string {
	if p.Warning {
		return "warning: " + p.Error()
	}
	return p.Error()
}

// CheckOptions say what Check is strict about.
type CheckOptions struct {
	// Systemd is the version the unit is for; 0 is the newest one known. Of a
	// version above that, settings and values that aren't known here are warnings.
	Systemd int
	// AllowUnknown makes warnings of sections, keys and values that systemd
	// doesn't know, or not yet.
	AllowUnknown bool
	// Generated says that the text was made from a file that is checked, too:
	// what people paste into files is looked for there.
	Generated bool
}

// Check looks for what systemd, or the cluster, would refuse, ignore or
// misread in the file of the unit n. It knows systemd's settings by version,
// and the values of most; it leaves to the machine's systemd what only a machine can know,
// such as whether a program exists. The problems come in the order of their lines, about a
// hundred at most. In a template it refuses only what no instance could have.
func (f *File) Check(n Name, o CheckOptions) []Problem {
	if o.Systemd == 0 {
		o.Systemd = Newest
	}
	c := checker{file: f, name: n, CheckOptions: o, own: sectionOf(n.Type())}
	for i := 0; i < len(f.headers) && !c.full(); i++ {
		c.section(f.headers[i])
	}
	for i := 0; i < len(f.assignments) && !c.full(); i++ {
		c.key = f.assignments[i].key
		c.assignment(f.assignments[i])
	}
	c.key = ""
	c.wholeUnit()
	c.cluster()
	slices.SortStableFunc(c.problems, func(a, b Problem) int { return cmp.Compare(a.Line, b.Line) })
	return c.problems
}

// Errors joins those of the problems that are errors; nil when there is none.
func Errors(problems []Problem) error {
	var errs []error
	for _, p := range problems {
		if !p.Warning {
			errs = append(errs, &p.SyntaxError)
		}
	}
	return errors.Join(errs...)
}

type checker struct {
	CheckOptions
	file     *File
	name     Name
	own      string          // the section of the unit's type; empty when it has none
	added    map[string]bool // the settings with a value that systemd never takes back
	misspelt bool            // what looks missing may be there, under a name nobody knows
	key      string          // the setting that is being checked
	problems []Problem
}

// problemsMax is how many problems of a file Check looks for.
const problemsMax = 100

func (c *checker) full() bool { return len(c.problems) >= problemsMax }

func (c *checker) add(line int, what, fix string, warning bool) {
	c.problems = append(c.problems, Problem{SyntaxError: SyntaxError{c.file.name, line, what, fix}, Warning: warning, Key: c.key})
}

func (c *checker) fail(line int, what, fix string) { c.add(line, what, fix, false) }
func (c *checker) warn(line int, what, fix string) { c.add(line, what, fix, true) }

// unknown is a section or key that systemd doesn't know.
func (c *checker) unknown(line int, what, fix string) {
	c.misspelt = true
	before := len(c.problems)
	c.ignored(line, what, fix)
	c.leaveToSystemd(before)
}

// ignored is something that systemd skips, which may be what the user wants.
func (c *checker) ignored(line int, what, fix string) {
	c.add(line, what, fix, c.AllowUnknown)
}

// leaveToSystemd turns the problems from a given index on into warnings, if the unit
// is for a systemd that may know more than the table: that systemd is asked anyway.
func (c *checker) leaveToSystemd(from int) {
	if c.Systemd <= Newest {
		return
	}
	for i := from; i < len(c.problems); i++ {
		p := &c.problems[i]
		p.Warning = true
		p.Fix += fmt.Sprintf(", unless systemd %d knows it", c.Systemd)
	}
}

// sections are those that a file of this unit's type has.
func (c *checker) sections() []string {
	if c.own == "" {
		return []string{"Unit", "Target", "Install"} // systemd knows the section, and no setting in it
	}
	return []string{"Unit", c.own, "Install"}
}

func (c *checker) knows(section string) bool {
	return slices.Contains(c.sections(), section)
}

// isForeignSection says whether a section is not one of systemd's.
func isForeignSection(section string) bool {
	return strings.HasPrefix(section, "X-") || isQuadletSection(section)
}

func (c *checker) section(h header) {
	if best := c.meantForCluster(h.name); best != "" {
		c.fail(h.line, fmt.Sprintf("the cluster doesn't read [%s]", excerpt(h.name)), "write ["+best+"]")
		return
	}
	if c.knows(h.name) || isForeignSection(h.name) {
		return
	}
	all := "[" + strings.Join(c.sections(), "], [") + "]"
	if typ := strings.ToLower(h.name); slices.Contains(types, typ) && sectionOf(typ) == h.name {
		c.unknown(h.line, fmt.Sprintf("a .%s has no section [%s]", c.name.Type(), excerpt(h.name)), "use "+all+", or name the unit ."+typ)
		return
	}
	fix := "use " + all + ", or begin the name with X- to have systemd skip it"
	if best := suggest.Word(h.name, slices.Values(append(c.sections(), clusterSection, Quadlets[0].Section))); best != "" {
		fix = "write [" + best + "]"
	}
	c.unknown(h.line, fmt.Sprintf("systemd has no section [%s]", excerpt(h.name)), fix)
}

func (c *checker) assignment(a assignment) {
	if isQuadletSection(a.section) {
		c.pastedQuadlet(a)
	}
	if !c.knows(a.section) || c.misplacedConstraint(a) || strings.HasPrefix(a.key, "X-") {
		return
	}
	s, elsewhere, ok := lookUp(a.section, a.key)
	signs := textcheck.Find(a.key, textcheck.Plain)
	switch {
	case len(signs) > 0:
		c.unknown(a.Line, fmt.Sprintf("the name %q has %s from a web page", excerpt(a.key), signs[0].Name), "type the name again")
	case !ok:
		c.unknownKey(a, elsewhere)
		c.problems[len(c.problems)-1].UnknownKey = true
	case s.gone:
		c.unknown(a.Line, fmt.Sprintf("systemd no longer knows %s=", a.key), "take it out")
	case s.since > c.Systemd:
		c.unknown(a.Line, fmt.Sprintf("%s= was added in systemd %d, and version %d ignores it", a.key, s.since, c.Systemd), "take it out, or run the unit where systemd is newer")
	case slices.Contains(ignoredInTypes[a.key], c.name.Type()):
		c.fail(a.Line, fmt.Sprintf("systemd ignores %s= in a .%s", a.key, c.name.Type()), "take it out")
	default:
		before := len(c.problems)
		c.value(s, a)
		c.leaveToSystemd(before)
		if !c.Generated {
			c.pasted(a, s.useOf(), before)
		}
		if s.until > 0 && len(c.problems) == before {
			c.deprecated(s, a)
		}
	}
}

// ignoredInTypes are settings that sections share, and that systemd ignores in units
// of these types, with a line in its journal.
var ignoredInTypes = map[string][]string{
	"Delegate":                            {"socket", "mount", "swap", "slice"},
	"ManagedOOMSwap":                      {"socket", "mount", "swap"},
	"ManagedOOMMemoryPressure":            {"socket", "mount", "swap"},
	"ManagedOOMMemoryPressureLimit":       {"socket", "mount", "swap"},
	"ManagedOOMMemoryPressureDurationSec": {"socket", "mount", "swap"},
	"Slice":                               {"slice"}, // which its name says
}

func (c *checker) unknownKey(a assignment, elsewhere []string) {
	for _, section := range elsewhere {
		if c.knows(section) {
			c.unknown(a.Line, fmt.Sprintf("%s= belongs in [%s], not in [%s]", a.key, section, a.section), "move it there")
			return
		}
	}
	what := fmt.Sprintf("[%s] has no setting %s=", a.section, excerpt(a.key))
	for _, section := range c.file.Sections() {
		if section = strings.TrimPrefix(section, "X-"); a.key == "Network" && (section == "Container" || section == "Pod") {
			c.unknown(a.Line, what, "move it to ["+section+"]")
			return
		}
	}
	if optionKeys().find(a.key) != nil {
		c.unknown(a.Line, what, "move it to ["+clusterSection+"]")
		return
	}
	if len(elsewhere) > 0 {
		c.unknown(a.Line, fmt.Sprintf("%s= belongs in [%s], which a .%s doesn't have", a.key, strings.Join(elsewhere, "], ["), c.name.Type()), "take it out")
		return
	}
	if advice := suggest.ForeignKey(a.key); advice != "" && !fromQuadlet(c.file) {
		c.unknown(a.Line, what, advice)
		return
	}
	if word := correctionOf(a.key); word != "" {
		if _, _, ok := lookUp(a.section, word); ok {
			c.unknown(a.Line, what, "write "+word+"=")
			return
		}
	}
	for _, section := range append([]string{a.section}, c.sections()...) {
		best := suggest.Word(a.key, slices.Values(keysOf(section, c.Systemd)))
		switch {
		case best == "":
			continue
		case section == a.section:
			c.unknown(a.Line, what, "write "+best+"=")
		default:
			c.unknown(a.Line, what, fmt.Sprintf("write %s= in [%s]", best, section))
		}
		return
	}
	if fromQuadlet(c.file) { // such a file runs as it is with podman, and the key is no known mistake
		fix := cmp.Or(suggest.ForeignKey(a.key), "take it out, or begin its name with X-")
		c.warn(a.Line, what+", and systemd ignores it", fix)
		return
	}
	c.unknown(a.Line, what, "take it out, or begin its name with X- to have systemd skip it")
}

// cluster checks what is the cluster's.
func (c *checker) cluster() {
	o, err := c.file.Options(c.name)
	for _, e := range syntaxErrors(err) {
		c.problems = append(c.problems, Problem{SyntaxError: *e})
	}
	c.problems = append(c.problems, o.warnings...)
	if !isQuadlet(c.file) { // its ports, networks and volumes become known when it is rendered
		c.externalVolumes(&o)
		for _, e := range c.file.CheckRouting(c.name, &o, BackendFacts{}) {
			c.problems = append(c.problems, Problem{SyntaxError: e})
		}
	}
}

// syntaxErrors takes a joined error apart.
func syntaxErrors(err error) []*SyntaxError {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return nil
	}
	var all []*SyntaxError
	for _, e := range joined.Unwrap() {
		var one *SyntaxError
		if errors.As(e, &one) {
			all = append(all, one)
		}
	}
	return all
}

// useOf says what the value of a setting is for.
func (s setting) useOf() textcheck.Use {
	switch s.kind {
	case "exec":
		return textcheck.Command
	case "text", "any", "environ", "documentation", "path", "paths", "condpath", "envfile", "workdir", "dirs":
		return textcheck.Prose
	}
	return textcheck.Plain
}

// pasted names the pasted characters in a value. The line's other problems, from a given
// index on, result from them and are left out.
func (c *checker) pasted(a assignment, use textcheck.Use, from int) {
	if a.key == "Description" {
		return
	}
	signs := textcheck.Find(a.Text, use)
	if len(signs) == 0 {
		return
	}
	warning := Errors(c.problems[from:]) == nil
	c.problems = c.problems[:from]
	for _, sign := range signs {
		what := fmt.Sprintf("%s=: %q has %s from a web page", a.key, excerpt(sign.Word), sign.Name)
		c.add(a.Line, what, sign.Fix, warning)
	}
}

// quadletCommands are the settings of Quadlet files that are words of a command.
var quadletCommands = []string{"Entrypoint", "Exec", "GlobalArgs", "HealthCmd", "HealthStartupCmd", "PodmanArgs"}

// pastedQuadlet does it for sections that package container reads.
func (c *checker) pastedQuadlet(a assignment) {
	use := textcheck.Prose
	if slices.Contains(quadletCommands, a.key) {
		use = textcheck.Command
	}
	c.pasted(a, use, len(c.problems))
}

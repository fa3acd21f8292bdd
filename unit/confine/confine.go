package confine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/lib/textcheck"
)

// Result is what Check found.
type Result struct {
	// Refused has an entry for each line that a deployer may not use, in the order of the lines.
	Refused []unit.SyntaxError
	// Restricted has the lines that are refused only in an isolated set. Other sets get a warning.
	Restricted []unit.SyntaxError
	// Needs must all be the set's. Those of a template that depend on the instance are left
	// out, so each instance must be checked, too.
	Needs []Need
	// Routes may have only the password= and auth= that the set may use.
	Routes []unit.AtLine[route.Rule]
}

// Check reads a unit's text, with its drop-ins and the list of its bundled files. content
// returns a bundled file by its hash, or nil if it doesn't have it.
func Check(name unit.Name, text []byte, content func(unit.Hash) []byte) Result {
	c := &checker{name: name, content: content}
	c.check(text)
	slices.SortStableFunc(c.Refused, func(a, b unit.SyntaxError) int { return cmp.Compare(a.Line, b.Line) })
	// A line that is refused as a key is usually refused again as a flag.
	c.Refused = slices.CompactFunc(c.Refused, func(a, b unit.SyntaxError) bool { return a.Line == b.Line && a.Line != 0 })
	return c.Result
}

type checker struct {
	Result
	name    unit.Name
	content func(unit.Hash) []byte
	source  *unit.File
	loaded  *container.Loaded
	section string // that says what the unit is: Container, Volume, Network or Timer
}

func (c *checker) refuse(line int, what, fix string) {
	c.Refused = append(c.Refused, unit.SyntaxError{File: string(c.name), Line: line, What: what, Fix: fix})
}

func (c *checker) restrict(line int, what, fix string) {
	c.Restricted = append(c.Restricted, unit.SyntaxError{File: string(c.name), Line: line, What: what, Fix: fix})
}

func (c *checker) need(kind Kind, name string, line int) {
	c.Needs = append(c.Needs, Need{Claim: Claim{kind, name}, Line: line})
}

func (c *checker) check(text []byte) {
	var err error
	if c.source, err = unit.Parse(string(c.name), text); err != nil {
		c.unreadable(err)
		return
	}
	c.checkKind()
	c.checkName()
	c.checkKeys()
	c.checkOptions()
	if c.section == "" {
		return
	}
	if c.loaded, err = container.Load(c.name, text); err != nil {
		c.unreadable(err)
		return
	}
	c.checkLines()
	c.checkRendered()
}

// unreadable refuses a text that has errors for anybody.
func (c *checker) unreadable(err error) {
	all := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		all = joined.Unwrap()
	}
	for _, e := range all {
		if syntax, ok := e.(*unit.SyntaxError); ok {
			c.refuse(syntax.Line, syntax.What, syntax.Fix)
		} else {
			c.refuse(0, e.Error(), "")
		}
	}
}

// checkKind finds out what the unit is. Containers refer to a volume or a network by the name of
// its file, which follows from the unit's name, so name and section must agree.
func (c *checker) checkKind() {
	want := container.Section
	switch prefix := c.name.Prefix(); {
	case c.name.Type() == "timer":
		c.section = "Timer"
		return
	case c.name.Type() != "service":
		c.refuse(0, "a deployer may not run a ."+c.name.Type()+" unit", "use .container, .volume, .network and .timer files")
		return
	case strings.HasSuffix(prefix, "-volume"):
		want = "Volume"
	case strings.HasSuffix(prefix, "-network"):
		want = "Network"
	}
	has := func(section string) bool { return slices.Contains(c.source.Sections(), section) }
	switch {
	case has(want):
		c.section = want
	case has("Pod"):
		c.refuse(0, "a deployer may not run a pod: its user namespace has all of the machine's IDs", "put the containers on a network of the application: Network=NAME.network")
	case has(container.Section), has("Volume"), has("Network"):
		c.refuse(0, "its name does not fit its section: names that end in -volume and -network are those of .volume and .network files", "rename the file")
	default:
		c.refuse(0, "a deployer may run only containers, and it has no [Container] section", "use .container, .volume, .network and .timer files")
	}
}

// plainName has nothing that a specifier such as %I could turn into other characters.
var plainName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9_.-]*(@[A-Za-z0-9_.-]*)?\.[a-z]+$`)

// systemName matches the services of systemd and clusterd that control a machine. A key that
// names a unit means the machine's own, if there is one.
var systemName = lazy.Regexp(`^((systemd|cluster|nsrun|initrd|dbus)-|` +
	`(clusterd|ingress-address|nsrun|systemd|dbus|sshd?|rescue|emergency|debug-shell|` +
	`halt|poweroff|reboot|kexec)(\.service$|\.timer$|@)|([a-z]+-)?getty[.@]|(user|user-runtime-dir|modprobe)@)`)

// isClusterLabel says whether a DNS name is that of a unit which clusterd may create later.
func isClusterLabel(label string) bool {
	label = strings.ToLower(label)
	return ownName().MatchString(label) || label == unit.IngressAddress.Prefix()
}

// ownName matches the names that clusterd gives to its services. A test compares it with the source.
var ownName = lazy.Regexp(`^clusterd-(announce|backends|backup|check|cluster|confirm|copies|exec|guard|hold|image|` +
	`ingress|join|lab|names|notify|overlay|paths|ports|provider|pull|resolved|stop|to|try|` +
	`tunnel|verify|volume|web|wg|worker)\b`)

// checkOwnPrefix warns of a name that clusterd does not use yet.
func (c *checker) checkOwnPrefix(line int, name string) {
	if strings.HasPrefix(strings.ToLower(name), "clusterd-") && !isClusterLabel(name) {
		c.restrict(line, "a later release of clusterd may need the name "+name, "choose one without clusterd-")
	}
}

// startInterval is the one flag of a health check for which Quadlet has no key.
var startInterval = lazy.Regexp(`^PodmanArgs=--health-start-interval=[0-9a-z.]+$`)

func (c *checker) checkName() {
	switch {
	case !plainName().MatchString(string(c.name)):
		c.refuse(0, "the name of a deployer's unit may have only letters, digits, _ . - and one @", "rename it")
	case systemName().MatchString(string(c.name)), isClusterLabel(c.name.Prefix()):
		c.refuse(0, "that name is reserved for the machine's own units", "rename it")
	}
	c.checkOwnPrefix(0, c.name.Prefix())
	c.Needs = append(c.Needs, Need{Claim: LabelOf(c.name)})
}

// checkLines refuses what versions of systemd split into lines differently than package unit
// does. Otherwise a key that is checked as one of [Container] could be in [Service] for systemd.
func (c *checker) checkLines() {
	text := strings.TrimPrefix(strings.ReplaceAll(string(c.loaded.Text), "\r\n", "\n"), "\ufeff")
	continued := 0 // the line with a backslash at its end, if only comments and empty lines follow
	for i, line := range strings.Split(text, "\n") {
		if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' && r != '\t' || r == '\ufeff' }) {
			c.refuse(c.loaded.Line(i+1), "the line has a control character", "delete it")
			return // it may be a line end, so the numbers of later lines are not certain
		}
		switch line = strings.Trim(line, " \t"); {
		case line == "":
		case line[0] == '[' && continued > 0:
			c.refuse(c.loaded.Line(continued), "a backslash ends the line, and the next one begins with [, which systemd may read as a section header", "remove the backslash, or join the lines")
			continued = 0
		case strings.HasSuffix(line, `\`):
			continued = i + 1
		case line[0] != '#' && line[0] != ';':
			continued = 0
		}
	}
}

// checkKeys looks up each key that the user wrote.
func (c *checker) checkKeys() {
	c.source.Each(func(section, key string, v unit.Value) {
		r := ruleFor(section, key)
		isStartInterval := section == container.Section && startInterval().MatchString(key+"="+v.Text)
		if r.allowed || isStartInterval || c.isTakenBack(section, key, v) {
			return
		}
		c.refuse(v.Line, fmt.Sprintf("a deployer may not use %s= in [%s]: %s", clip(key), clip(section), r.why), r.fix)
	})
}

// isTakenBack says whether a later line, usually a drop-in's, has undone an assignment. That
// is certain only in the sections that clusterd reads itself.
func (c *checker) isTakenBack(section, key string, v unit.Value) bool {
	ours := section == "X-Cluster" || section == c.section && section != "Timer"
	_, classified := rules()[section][key]
	return ours && classified && !slices.Contains(c.source.Values(section, key), v)
}

// checkOptions checks the values of [X-Cluster] that name units.
func (c *checker) checkOptions() {
	o, err := c.source.Options(c.name)
	if err != nil {
		c.unreadable(err)
		return
	}
	if v, ok := c.source.Last("X-Cluster", "Name"); ok && o.Name != "" && !byInstance(c.name, v.Text) {
		c.need(Label, o.Name, v.Line)
		c.checkOwnPrefix(v.Line, o.Name)
		if isClusterLabel(o.Name) {
			c.refuse(v.Line, "the name "+o.Name+" is reserved for the cluster's own units", "choose another name")
		}
	}
	for _, v := range c.source.Values("X-Cluster", scope.KeyName) {
		c.need(Prefix, v.Text, v.Line)
	}
	if v, ok := c.source.Last("X-Cluster", "Priority"); ok && v.Text != "" {
		c.need(Priority, fmt.Sprint(o.Priority), v.Line)
	}
	c.checkFrontend()
	c.Needs = append(c.Needs, DataNeeds(c.source, &o)...)
	for _, list := range []struct {
		key      string
		patterns []string
	}{{"MachineOf", o.MachineOf}, {"After", o.After}, {"Conflicts", o.Conflicts}, {"Replaces", o.Replaces}} {
		for _, pattern := range list.patterns {
			c.checkPattern(list.key, pattern)
		}
	}
}

func (c *checker) checkFrontend() {
	front := c.source.Frontend(c.name)
	for _, host := range front.Hosts {
		if number := host.Value.TCPPort(); number != 0 {
			port := unit.TCPPort(number)
			need := Need{Claim: Claim{Port, port.String()}, Line: host.Line, Ports: port, IsRoute: true}
			c.Needs = append(c.Needs, need)
		} else {
			c.need(Host, string(host.Value), host.Line)
		}
	}
	for _, address := range front.Addresses {
		c.need(Address, address.Value.Addr().String(), address.Line)
	}
	// The instances of a template are checked, so rules that may depend on them can be left out.
	if !c.name.IsTemplate() || !bytes.Contains(c.source.Bytes(), []byte("%")) {
		c.Routes = front.Rules
	}
	if secret := front.Certificate; secret.Line != 0 {
		c.need(Secret, secret.Value, secret.Line)
	}
}

// checkPattern allows a unit's name, and a pattern that can match only instances of one template.
func (c *checker) checkPattern(key, pattern string) {
	line := 0
	for _, v := range c.source.Values("X-Cluster", key) {
		text, _ := c.name.Expand(v.Text) // Options has expanded it
		if line == 0 || strings.Contains(text, strings.TrimSuffix(pattern, ".service")) {
			line = v.Line
		}
	}
	prefix, _, instances := strings.Cut(pattern, "@")
	switch {
	case strings.ContainsAny(prefix, `*?[\`):
		c.refuse(line, key+"="+clip(pattern)+" can match units of other applications", "name a unit of the application, or the instances of one of its templates: web@*.service")
	case instances && (c.name.IsTemplate() || strings.ContainsAny(pattern, `*?[\`)):
		c.need(Unit, prefix+"@.service", line)
	default:
		c.need(Unit, pattern, line)
	}
}

// checkRendered checks the text that systemd gets.
func (c *checker) checkRendered() {
	var commands []command
	c.loaded.File.Each(func(section, key string, v unit.Value) {
		line := c.loaded.Line(v.Line)
		generated := line != v.Line
		switch r := ruleFor(section, key); {
		case generated && section == "Service" && strings.HasPrefix(key, "Exec"):
			commands = append(commands, c.readCommand(key, v))
		case generated && !r.allowed:
			c.refuse(line, fmt.Sprintf("this line sets %s= in [%s], which a deployer may not use: %s", clip(key), section, r.why), r.fix)
		case r.check != nil && v.Text != "":
			r.check(c, key, unit.Value{Text: v.Text, Line: line})
		}
	})
	c.checkCommands(commands)
	if started, ok := c.source.Activated(c.name); ok {
		if _, explicit := c.source.Last("Timer", "Unit"); !explicit {
			c.needUnit(started, 0)
		}
	}
}

// needUnit notes a unit that a key names. In a template, an instance stands for its own template.
func (c *checker) needUnit(name unit.Name, line int) {
	if template, ok := name.Template(); ok && c.name.IsTemplate() {
		name = template
	}
	c.need(Unit, string(name), line)
}

// clip shortens what a message repeats, and quotes it if it has spaces or control characters.
func clip(s string) string {
	return textcheck.Clip(s, s == "" || strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' }))
}

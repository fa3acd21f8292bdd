package container

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/textcheck"
	"github.com/clusterd/clusterd/unit/run"
)

// Section is the section of a container, the first of those that Render stands for;
// Suffix ends the name of a file that is podman's Quadlet for a container.
const (
	Section = "Container"
	Suffix  = ".container"
)

// Program is the container runtime, as rendered units call it.
const Program = "/usr/bin/nsrun"

// hidden is what is put before the name of a section to make systemd skip it: of a
// container and its siblings, and of quadlet, which holds podman's own settings. The
// same goes for a setting that names Quadlet files.
const (
	hidden  = "X-"
	quadlet = "Quadlet"
)

// standsBefore and standsAfter are the line between the user's text and what is
// added, with the hash of the user's file between the two.
func standsBefore(section string) string { return "\n# [" + section + "] of the file " }

const standsAfter = " stands for:\n"

// Rendered is what a unit with a [Container] section, or a sibling's, becomes.
type Rendered struct {
	// Text is a service as systemd takes it.
	Text []byte
	// Lines has, for each line of Text, the line of the user's file that it is
	// or stands for, both counted from 1; the first is Lines[0].
	Lines []int
	// Images are to be on the machine before the unit starts. One that depends
	// on what only the machine knows is left to the start itself.
	Images []string
	// Refresh says that the images must be pulled even if they are there.
	Refresh bool
	// Bound are paths that the machine must have before the unit starts, because
	// podman doesn't make them.
	Bound []string
	// Notes are about what the user may not expect, in the form
	// "name:line: what; fix".
	Notes []string

	notes             []unit.SyntaxError // the same, for Check
	unknownSpecifiers []unit.Problem     // for Check only: a stored unit is rendered in any case
}

// Render returns the service that a unit with a [Container] section stands for, or
// with another Quadlet section. The name is the unit's, such as web.service, or
// that of the Quadlet file. The
// error joins a *unit.SyntaxError for each thing wrong, in the order of lines.
func Render(name unit.Name, f *unit.File) (*Rendered, error) { return renderPinned(name, f, nil) }

// renderPinned is Render with the digests that images are to have, by their names.
func renderPinned(name unit.Name, f *unit.File, digests map[string]string) (*Rendered, error) {
	r := newRenderer(name, f)
	r.digests = digests
	if len(r.errs) > 0 {
		return nil, r.failed()
	}
	r.keys()
	r.fenceToken()
	r.quadlet()
	r.service()
	r.siblings()
	if len(r.errs) > 0 {
		return nil, r.failed()
	}
	rendered := r.assemble()
	if len(rendered.Text) > unit.FileMax {
		r.fail(r.header, fmt.Sprintf("rendered for systemd the unit has %d bytes, more than the %d it may have", len(rendered.Text), unit.FileMax), "keep large data in a file of its own on the machines")
		return nil, r.failed()
	}
	return rendered, nil
}

// newRenderer finds out what kind of unit it is. With errors there is nothing to render.
func newRenderer(name unit.Name, f *unit.File) *renderer {
	r := &renderer{sourceFile: sourceFile{file: string(name), unit: name, f: f, lines: lines(f.Bytes())}}
	r.kind, _ = kindOf(f)
	if named, ok := kindOfName(string(name)); ok {
		r.unit, _ = ServiceName(string(name))
		if r.kind.Section != "" && r.kind.Section != named.Section {
			r.fail(0, fmt.Sprintf("a %s file has a section [%s], and this one has [%s]", named.Suffix(), named.Section, r.kind.Section), "name the file "+strings.TrimSuffix(r.file, named.Suffix())+r.kind.Suffix())
			return r
		}
		r.kind = named
	}
	if r.kind.Section == "" {
		r.kind = kinds()[0]
	}
	r.Section = r.kind.Section
	r.check()
	return r
}

// renderer collects the parts of the service that a Quadlet file stands for. The function of each
// [key] adds to them, and assemble joins them into a text.
type renderer struct {
	sourceFile

	name     string // of what nsrun makes
	flags    []part // of nsrun
	program  []part // image and arguments
	needs    []part // lines of [Unit]
	install  []part // lines of [Install]
	settings []part // lines of [Service]
	commands []command
	reload   reload
	images   []string
	mounted  []string          // the images of Mount=
	digests  map[string]string // that images are to have, by their names; see LoadPinned
	refresh  bool
	bundled  []BundledFile // what comes along
	binds    []string      // paths of the machine that must be there before the start
	pinned   bool          // the image has a digest from the map digests
}

// command is a setting of [Service] that runs nsrun, with the lines that go on it.
type command struct {
	first part
	rest  []part
}

// part is a piece of the rendered text and the user's line it stands for.
type part struct {
	text string
	line int
}

// quadlet looks at podman's settings for Quadlet itself. The only one says whether
// the unit waits for the network; images are pulled before it starts anyway.
func (s *sourceFile) quadlet() {
	for _, l := range s.lines {
		name := l.key()
		if l.section != quadlet || name == "" {
			continue
		}
		value := l.value()
		if name != "DefaultDependencies" {
			s.fail(l.first, fmt.Sprintf("[Quadlet] has no key %s=", clip(name)), "it has DefaultDependencies= only")
		} else if _, ok := run.ParseBool(value); !ok && value != "" {
			s.fail(l.first, name+"="+clip(value)+" is neither yes nor no", "write one of them")
		}
	}
}

// keys reads the section, key by key.
func (r *renderer) keys() {
	known := r.kind.keys()
	for _, l := range r.lines {
		name := l.key()
		if l.section != r.Section || name == "" {
			continue
		}
		if _, ok := known[name]; !ok {
			r.fail(l.first, fmt.Sprintf("[%s] has no key %s=", r.Section, clip(name)), didYouMean(r.Section, name, known))
		}
	}
	for _, name := range r.f.Keys(r.Section) {
		values := r.f.Values(r.Section, name)
		k, ok := known[name]
		switch {
		case !ok || len(values) == 0:
		case k.why != "":
			r.fail(values[0].Line, name+"= is not supported", k.why)
		case k.scope == lastValue:
			k.do(r, name, values[len(values)-1])
		case k.scope == eachValue:
			for _, v := range values {
				k.do(r, name, v)
			}
		default:
			for _, v := range values {
				r.eachWord(name, v, k.do)
			}
		}
	}
}

// fenceToken passes on what a unit with Fencing= gets from the cluster.
func (r *renderer) fenceToken() {
	if v, ok := r.f.Last("X-Cluster", "Fencing"); ok && r.Section == Section && v.Text != "none" {
		r.flag(v.Line, "env", unit.FenceToken)
	} else if v, ok := r.f.Last("X-Cluster", "Copies"); ok && r.Section == Section && v.Text != "" {
		r.flag(v.Line, "env", unit.FenceToken)
	}
}

// service looks at [Service], which is the user's, and adds to it.
func (r *renderer) service() {
	if v, ok := r.f.Last("Service", "ExecStart"); ok {
		r.fail(v.Line, fmt.Sprintf("ExecStart= conflicts with [%s] (line %d), which already defines the command", r.Section, r.header), "drop one of them; a container's command goes in Exec= in [Container]")
	}
	r.kind.render(r)
}

// standard adds settings of [Service] that the user left to us.
func (r *renderer) standard(settings ...[2]string) {
	var add []part
	for _, d := range settings {
		set := slices.ContainsFunc(r.settings, func(s part) bool { return strings.HasPrefix(s.text, d[0]+"=") })
		if _, ok := r.f.Last("Service", d[0]); !ok && !set {
			add = append(add, part{d[0] + "=" + d[1], r.header})
		}
	}
	r.settings = append(add, r.settings...)
}

// run adds a setting that runs nsrun with what comes after it on the same line.
func (r *renderer) run(line int, setting, words string, rest ...part) {
	r.commands = append(r.commands, command{part{setting + Program + " " + words, line}, rest})
}

// set adds a line to [Service] that stands for a key; a line that
// the user wrote there wins.
func (r *renderer) set(v unit.Value, from, key, value string) {
	if own, ok := r.f.Last("Service", key); ok {
		r.note(v.Line, fmt.Sprintf("%s= is left out: [Service] %s= in line %d already sets it", from, key, own.Line), "keep one of them")
		return
	}
	r.settings = append(r.settings, part{key + "=" + value, v.Line})
}

// assemble puts the text together.
func (r *renderer) assemble() *Rendered {
	out := &Rendered{Images: r.images, Refresh: r.refresh, Bound: r.binds, notes: r.notes, unknownSpecifiers: r.unknownSpecifiers()}
	for _, n := range r.notes {
		out.Notes = append(out.Notes, n.Error())
	}
	var b bytes.Buffer
	r.copyHidden(&b)
	for n := range lineCount(b.Bytes()) {
		out.Lines = append(out.Lines, n+1)
	}
	add := func(line int, text string) {
		b.WriteString(text)
		b.WriteByte('\n')
		out.Lines = append(out.Lines, line)
	}
	last := len(out.Lines)
	add(last, "") // ends a line that the user continued
	stands := standsBefore(r.Section) + string(r.f.Hash()) + standsAfter
	add(r.header, strings.Trim(stands, "\n"))
	section := func(header string, parts []part) {
		add(r.header, header)
		for _, p := range parts {
			add(p.line, p.text)
		}
	}
	if len(r.needs) > 0 {
		section("[Unit]", r.needs)
	}
	section("[Service]", r.settings)
	for _, c := range r.commands {
		text := c.first
		for _, next := range c.rest {
			add(text.line, text.text+` \`)
			text = part{"    " + next.text, next.line}
		}
		add(text.line, text.text)
	}
	if len(r.install) > 0 {
		section("[Install]", r.install)
	}
	out.Text = b.Bytes()
	return out
}

// copyHidden copies the user's text with the sections for containers renamed, and
// the settings that name their files, so that systemd skips them, and makes sure
// that it ends with a newline.
func (s *sourceFile) copyHidden(b *bytes.Buffer) {
	src := s.f.Bytes()
	at := 0
	for _, l := range s.lines {
		if from := l.hide(s.Section); from >= 0 {
			b.Write(src[at:from])
			b.WriteString(hidden)
			at = from
		}
	}
	b.Write(src[at:])
	if src[len(src)-1] != '\n' {
		b.WriteByte('\n')
	}
}

// hide is where [hidden] is put into a line, or -1.
func (l line) hide(section string) int {
	if l.header >= 0 && (l.section == section || l.section == quadlet) {
		return l.header + 1
	}
	if _, ok := l.translated(); ok {
		return l.start
	}
	return -1
}

// Source returns the user's file that Load made text from, or false when the
// text was not made that way, or the user's part of it was changed.
func Source(text []byte) ([]byte, bool) {
	text, wasPinned := withoutPins(text)
	src, isRendered := renderedSource(text)
	if wasPinned && !isRendered {
		return text, true
	}
	return src, isRendered
}

// renderedSource is Source for a text without pinned commands.
func renderedSource(text []byte) ([]byte, bool) {
	at, after := -1, 0
	for _, k := range kinds() {
		before := standsBefore(k.Section)
		if i := bytes.LastIndex(text, []byte(before)); i > at {
			at, after = i, i+len(before)
		}
	}
	if at < 0 {
		return plainSource(text)
	}
	hash, _, _ := strings.Cut(string(text[after:]), standsAfter)
	var src []byte
	shown := text[:at]
	from := 0
	for _, l := range lines(shown) {
		if at := l.hiddenAt(); at >= 0 {
			src = append(src, shown[from:at]...)
			from = at + len(hidden)
		}
	}
	src = append(src, shown[from:]...)
	for _, candidate := range [][]byte{src, bytes.TrimSuffix(src, []byte("\n"))} {
		if string(unit.HashOf(candidate)) == hash {
			return candidate, true
		}
	}
	return nil, false
}

// hiddenAt is where [hidden] was put into a line, or -1.
func (l line) hiddenAt() int {
	rest, ok := strings.CutPrefix(l.section, hidden)
	isKind := func(k kind) bool { return k.Section == rest }
	switch {
	case l.header >= 0 && ok && (rest == quadlet || slices.ContainsFunc(kinds(), isKind)):
		return l.header + 1
	case l.header < 0 && strings.HasPrefix(l.text, hidden):
		shown := l
		shown.text = l.text[len(hidden):]
		if _, ok := shown.translated(); ok {
			return l.start
		}
	}
	return -1
}

func lineCount(text []byte) int {
	n := 0
	for at := 0; at < len(text); n++ {
		_, length := cutLine(text[at:])
		at += length
	}
	return n
}

// clip quotes and shortens what an error repeats.
func clip(s string) string { return textcheck.Clip(s, strings.ContainsFunc(s, special)) }

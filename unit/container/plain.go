package container

import (
	"bytes"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// A plain unit may name files that are next to it, too: EnvironmentFile=./app.env,
// LoadCredential=app.conf:./app.conf. systemd needs absolute paths, so it gets the
// user's text with the directory on the machine in the place of the leading dot.

// plainSections are those whose programs can be given files.
var plainSections = []string{"Service", "Socket", "Mount", "Swap"}

// pathIn is where in a value of a plain unit a path begins that may be relative to
// the directory of the unit file; -1: nowhere.
func pathIn(key, value string) int {
	at := -1
	switch key {
	case "EnvironmentFile":
		at = len(value) - len(strings.TrimPrefix(value, "-"))
	case "LoadCredential", "LoadCredentialEncrypted":
		at = strings.IndexByte(value, ':') + 1
	}
	if at >= 0 && (strings.HasPrefix(value[at:], "./") || strings.HasPrefix(value[at:], "../")) {
		return at
	}
	return -1
}

// pathRewriter is a plain unit whose files are given their places.
type pathRewriter struct {
	name  unit.Name
	f     *unit.File
	came  []bundle.File
	named []BundledFile
	dots  []dot // in the order of the text
	wrong []unit.SyntaxError

	sandboxed string // a program or directory that is used inside the service's sandbox; empty: none
}

// dot is the beginning of a path, which stands for a directory on the machine.
type dot struct {
	offset int
	dir    string
}

func place(name unit.Name, f *unit.File) *pathRewriter {
	p := &pathRewriter{name: name, f: f}
	if src := f.Bytes(); !bytes.Contains(src, []byte("./")) {
		return p // most have none
	}
	_, p.came = bundle.Cut(f.Bytes())
	for _, l := range lines(f.Bytes()) {
		if !slices.Contains(plainSections, l.section) {
			continue
		}
		value := l.value()
		if at := pathIn(l.key(), value); at >= 0 {
			p.rewrite(l, value, at)
		} else if l.section == "Service" {
			p.placeProgram(l)
		}
	}
	p.checkAccess()
	return p
}

// rewrite looks at one path; it begins at a place of the line's value.
func (p *pathRewriter) rewrite(l line, value string, at int) {
	file := value[at:]
	expanded, what, fix := expandPath(p.name, file)
	clean := path.Clean(expanded)
	setting := l.key() + "=" + clip(value)
	fail := func(what, fix string) {
		p.wrong = append(p.wrong, unit.SyntaxError{File: string(p.name), Line: l.first, What: setting + " " + what, Fix: fix})
	}
	raw := p.f.Bytes()[l.start:]
	start := bytes.IndexByte(raw, '=') + 1
	valueAt := bytes.Index(raw[start:], []byte(value))
	switch {
	case what != "":
		fail(what, fix)
	case l.key() == "EnvironmentFile" && strings.ContainsAny(file, "*?["):
		fail("names files next to the unit file by a pattern", "name each in a line of its own")
	case !fs.ValidPath(clean):
		fail("is not in the directory of the unit file", "put it there, or write the absolute path on the machine")
	case expanded != "./"+clean || l.first != l.last || valueAt < 0:
		fail("is not written plainly", "write ./"+clean+", on one line")
	default:
		optional := strings.HasPrefix(value, "-")
		named := BundledFile{Path: clean, Line: l.first, Optional: optional}
		if l.key() == "EnvironmentFile" {
			named.Use = SystemdEnvironment
		}
		p.named = append(p.named, named)
		i := slices.IndexFunc(p.came, func(f bundle.File) bool { return f.Path == clean && !f.IsProgram() })
		switch {
		case i < 0 && !optional:
			fail("was not bundled with the unit file", "submit it with clusterctl from a directory that has both, or write the absolute path on the machine")
		case i >= 0 && p.came[i].Hash == "" && l.key() == "EnvironmentFile":
			fail("is a directory", "name a file")
		default:
			p.dots = append(p.dots, dot{l.start + start + valueAt + at, bundle.DirOf(p.f.Hash())})
		}
	}
}

// text is what systemd gets. What has no place is left as it is: in a text that the
// cluster accepted before it knew such paths, systemd still ignores them.
func (p *pathRewriter) text() []byte {
	src := p.f.Bytes()
	if len(p.dots) == 0 {
		return src
	}
	var out []byte
	from := 0
	for _, d := range p.dots {
		out = append(append(out, src[from:d.offset]...), d.dir...)
		from = d.offset + len(".")
	}
	return append(out, src[from:]...)
}

// plainSource is the user's file that text was made from.
func plainSource(placed []byte) ([]byte, bool) {
	text := withoutProgramRoots(placed)
	at := bytes.Index(text, []byte(bundle.Dir+"/"))
	if at < 0 && len(text) < len(placed) {
		return text, true
	} else if at < 0 {
		return nil, false
	}
	hash, _, _ := bytes.Cut(text[at+len(bundle.Dir+"/"):], []byte("/"))
	src := bytes.ReplaceAll(text, []byte(bundle.DirOf(unit.Hash(hash))), []byte("."))
	isSource := string(unit.HashOf(src)) == string(hash)
	if !isSource && len(text) < len(placed) { // the user has written that directory
		return text, true
	}
	return src, isSource
}

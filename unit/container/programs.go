package container

import (
	"bytes"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// A plain service may name programs that are next to its file: ExecStart=./shop, or a whole
// directory in WorkingDirectory=./app. They get their places as its other files do.

var commandKeys = []string{
	"ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost",
	"ExecReload", "ExecReloadPost", "ExecStop", "ExecStopPost",
}

// beforeDot matches a value as it is written, up to the leading dot of its path.
var beforeDot = lazy.Regexp(`^(?:[ \t]|\\\r?\n)*["']?[-@:+!|]*["']?\.`)

// programIn returns the path in a setting of [Service] that names a travelling program, and its use.
func programIn(key, value string) (file string, use Use, found bool) {
	if key == "WorkingDirectory" {
		file = strings.TrimPrefix(value, "-")
		return file, WorkingDirectory, strings.HasPrefix(file, "./")
	}
	if !slices.Contains(commandKeys, key) {
		return "", 0, false
	}
	_, argv, err := unit.SplitCommand(value)
	if err != nil {
		return "", 0, false // the check of the unit reports it
	}
	return argv[0], Executed, strings.HasPrefix(argv[0], "./")
}

// placeProgram looks at one line of [Service].
func (p *pathRewriter) placeProgram(l line) {
	file, use, found := programIn(l.key(), l.value())
	if !found {
		return
	}
	fail := func(what, fix string) {
		what = l.key() + "=" + clip(file) + " " + what
		p.wrong = append(p.wrong, unit.SyntaxError{File: string(p.name), Line: l.first, What: what, Fix: fix})
	}
	expanded, what, fix := expandPath(p.name, file)
	clean := path.Clean(expanded)
	src := p.f.Bytes()
	start := l.start + bytes.IndexByte(src[l.start:], '=') + 1
	lead := beforeDot().Find(src[start:])
	switch {
	case what != "":
		fail(what, fix)
	case !fs.ValidPath(clean):
		fail("is not in the directory of the unit file", "put it there, or write the absolute path on the machine")
	case lead == nil, slices.Contains(strings.Split(expanded, "/"), ".."):
		fail("is not written plainly", "write ./"+clean)
	default:
		p.named = append(p.named, BundledFile{Path: clean, Line: l.first, Use: use})
		i := slices.IndexFunc(p.came, func(f bundle.File) bool { return f.IsProgram() && f.Contains(clean) })
		switch {
		case i < 0:
			fail("was not sent with the unit file",
				"submit it with clusterctl from a directory that has both, or write the absolute path on the machine")
		case bytes.Contains(src, []byte(p.came[i].Root())): // Source could not tell it from a dot
			fail("is also named by its place on the machines, which changes with each version", "remove that path")
		default:
			p.dots = append(p.dots, dot{start + len(lead) - len("."), p.came[i].Root()})
			if prefixes, _, _ := unit.SplitCommand(l.value()); !strings.Contains(prefixes, "+") {
				p.sandboxed = file
			}
		}
	}
}

// checkAccess refuses a sandbox in which the programs can't be made visible.
func (p *pathRewriter) checkAccess() {
	if p.sandboxed == "" {
		return
	}
	line, hidden, found := unit.HostPathsOf(p.f).InaccessibleAbove(bundle.ProgramsDir)
	if !found {
		return
	}
	p.wrong = append(p.wrong, unit.SyntaxError{
		File: string(p.name), Line: line,
		What: "InaccessiblePaths=" + hidden + " also hides " + clip(p.sandboxed) + ", which machines keep in " + bundle.ProgramsDir,
		Fix:  "write TemporaryFileSystem=" + hidden + ":ro instead, which hides all but the service's own programs",
	})
}

// withoutProgramRoots undoes placeProgram in a text for systemd.
func withoutProgramRoots(text []byte) []byte {
	for _, f := range bundle.Programs(text) {
		text = bytes.ReplaceAll(text, []byte(f.Root()), []byte("."))
	}
	return text
}

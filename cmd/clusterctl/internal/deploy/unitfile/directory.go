package unitfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Argument names a unit or its file.
type Argument struct {
	Arg string
	// InDirectory says that the user named the directory, not the file.
	InDirectory bool

	layers unitdir.Layers // that the file is in
	source *Source        // of a compose file
}

// ListDirectories replaces each directory by its unit files, and names the files that it
// skips. A file among the arguments is never skipped: it is a unit, belongs to one, or is refused.
// See [unitdir.List] for member.
func ListDirectories(p *cli.Program, verb string, args []string, member func(unit.Name) bool) (all []Argument, listing unitdir.Listing, err error) {
	var given, paths, passed []string
	several := len(args) > 1
	for _, arg := range args {
		info, err := os.Stat(arg)
		// A word without a slash may be a unit's name, where the verb takes those.
		isPath := strings.Contains(arg, "/") || verb == "verify" || verb == "apply" || arg == "." || arg == ".." ||
			several && strings.Contains(arg, ".") && !unitdir.IsUnitFile(arg) // such as README.md from a shell's *
		switch {
		case isPath && errors.Is(err, fs.ErrPermission):
			return nil, listing, cli.UsageError("%s %s: you may not read it; go to another directory, or try sudo", verb, arg)
		case err != nil, !isPath && (info.IsDir() || !unitdir.IsUnitFile(arg)):
		case !info.IsDir() && several && !unitdir.IsUnitFile(filepath.Base(arg)):
			passed = append(passed, arg)
			continue
		default:
			paths = append(paths, arg)
		}
		given = append(given, arg)
	}
	if len(given) == 0 {
		return nil, listing, cli.UsageError("%s: none of these is a unit file: %s", verb, strings.Join(passed, ", "))
	}
	if unread := unitdir.Unread(passed, paths); len(unread) > 0 {
		return nil, listing, refuseUnread(verb, unread)
	}
	listing, err = unitdir.List(paths, verb != "submit", member) // which ignores Instances=
	noteSkipped(p, listing)
	if i := slices.IndexFunc(paths, IsCompose); err != nil && i >= 0 && verb != "apply" && verb != "verify" {
		return nil, listing, refuseCompose(verb, paths[i])
	} else if err != nil {
		return nil, listing, cli.UsageError("%s %v", verb, err)
	}
	for _, arg := range given {
		files, isDirectory := listing.Files[arg]
		if !isDirectory {
			all = append(all, Argument{Arg: arg})
		}
		for _, file := range files {
			all = append(all, Argument{Arg: file, InDirectory: true})
		}
	}
	if len(all) == 0 {
		return nil, listing, cli.UsageError("%s: none of these is a unit file: %s", verb, strings.Join(args, ", "))
	}
	return all, listing, nil
}

// refuseUnread is the error for arguments that would not be read.
func refuseUnread(verb string, files []string) error {
	if i := slices.IndexFunc(files, compose.IsFile); i >= 0 {
		return cli.UsageError("%s %s: a compose file is read only by apply and verify, and before any units; write clusterctl apply %[2]s UNIT...", verb, files[i])
	}
	return cli.UsageError("%s %s: not a unit file, and none of these units names it; leave it out, or give the directory", verb, strings.Join(files, ", "))
}

// noteSkipped names the files of directories that are not read.
func noteSkipped(p *cli.Program, listing unitdir.Listing) {
	skipped := listing.Skipped
	for _, why := range slices.Sorted(maps.Keys(skipped)) {
		p.Note("clusterctl: note: skipped, since %s: %s", why, strings.Join(skipped[why], ", "))
	}
	p.NoteAll(listing.Notes)
}

// whyMissing says how a path leads to no file.
func whyMissing(path string) string {
	if to, err := os.Readlink(path); err == nil {
		return "it is a link to " + to + ", which doesn't exist"
	}
	return "no such file"
}

// hasInvalidName says that a file exists but does not have a valid name for a unit file.
func hasInvalidName(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && !unitdir.IsUnitFile(filepath.Base(path))
}

// read reads the unit's file with its drop-ins, and the files that travel with it.
func (d *Source) read() (err error) {
	if d.Text, d.Origin, err = d.layers.Read(d.File, d.Name); err != nil {
		return err
	}
	if err := d.withFiles(); err != nil {
		return err
	}
	_, travelling := bundle.Cut(d.Text)
	for _, file := range d.Origin.Ignored {
		if !slices.ContainsFunc(travelling, func(f bundle.File) bool {
			return strings.HasPrefix(filepath.Join(d.dir, f.Path)+"/", file+"/")
		}) {
			d.warn(unit.SyntaxError{File: file, What: "it is not read", Fix: "a drop-in is a file UNIT.d/NAME.conf, with .conf in lower case and no dot before NAME"})
		}
	}
	return nil
}

func (d *Source) warn(e unit.SyntaxError) {
	d.warnings = append(d.warnings, unit.Problem{SyntaxError: e, Warning: true})
}

// at says which file a line of the unit's text comes from, and its line number there.
func (d Source) at(line int) (file string, there int) {
	if d.made != nil {
		return d.made.At(line).String(), 0
	}
	file, there = d.Origin.At(line)
	return cmp.Or(file, d.File), there
}

// Position names the origin of a line of the unit's text.
func (d Source) Position(line int) string {
	file, there := d.at(line)
	if d.made != nil {
		return file
	}
	return fmt.Sprintf("%s:%d", file, there)
}

// locate turns a problem in the unit's text into one in the file that the line comes from.
func (d Source) locate(e unit.SyntaxError) unit.SyntaxError {
	if e.File, e.Line = d.at(e.Line); d.made != nil {
		e.What = lineReference().ReplaceAllStringFunc(withoutKey(e.What), func(reference string) string {
			n, _ := strconv.Atoi(strings.TrimPrefix(reference, "line "))
			return d.made.At(n).Key
		})
		return e
	}
	e.What = lineReference().ReplaceAllStringFunc(e.What, func(reference string) string {
		n, _ := strconv.Atoi(strings.TrimPrefix(reference, "line "))
		file, there := d.at(n)
		switch {
		case file != e.File:
			return fmt.Sprintf("line %d of %s", there, file)
		case there != n:
			return fmt.Sprintf("line %d", there)
		}
		return reference
	})
	return e
}

// lineReference is how a problem names a line other than its own.
var lineReference = lazy.Regexp(`\bline [0-9]+\b`)

// LocateMessage is locate for what the cluster says after a unit's name and a colon: the
// line, if there is one, and the problem.
func (d Source) LocateMessage(message string) string {
	number, rest, _ := strings.Cut(message, ":")
	line, err := strconv.Atoi(number)
	if err != nil {
		return d.File + ":" + message
	}
	if d.made != nil {
		return new(d.locate(unit.SyntaxError{Line: line, What: inComposeTerms(strings.TrimSpace(rest))})).Error()
	}
	e := d.locate(unit.SyntaxError{Line: line, What: rest})
	return fmt.Sprintf("%s:%d:%s", e.File, e.Line, e.What)
}

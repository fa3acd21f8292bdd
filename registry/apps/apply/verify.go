package apply

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/unit"
)

// linesMax bounds the memory of a request's parsed files: a line takes 56 bytes, however short it is.
const linesMax = 4_000_000

// lineCount is how many lines of a request's unit files were parsed.
type lineCount int

func (n *lineCount) parse(name unit.Name, src []byte) (*unit.File, error) {
	f, err := unit.Parse(string(name), src)
	if err != nil {
		return nil, api.BadRequest("%v", err)
	}
	if *n += lineCount(max(bytes.Count(src, []byte("\n")), bytes.Count(src, []byte("\r")))); *n > linesMax {
		return nil, api.BadRequest("%s: with this file, the request's unit files have more than %d lines; send fewer at once", name, linesMax)
	}
	return f, nil
}

// parseFiles parses the files of a request, and completes their names in it.
func parseFiles(in api.VerifyRequest) ([]*unit.File, error) {
	if len(in.Files) == 0 {
		return nil, api.BadRequest("verify: no files are given")
	}
	var parsed []*unit.File
	var lines lineCount
	seen := map[unit.Name]bool{}
	for i := range in.Files {
		file := &in.Files[i]
		full, err := unit.ParseName(string(file.Name))
		if err != nil {
			return nil, api.BadRequest("%v", err)
		}
		if seen[full] {
			return nil, api.BadRequest("verify: %s is named twice", full)
		}
		seen[full], file.Name = true, full
		f, err := lines.parse(full, file.File)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, f)
	}
	return parsed, nil
}

// PlanVerify refuses files that submitting would refuse. Otherwise it returns a function that asks systemd
// to check them, on the named machine or on those that would check a submission. That function writes the
// findings to out, and returns systemd's exit code.
func (h Applier) PlanVerify(
	ctx context.Context, caller control.Caller, in api.VerifyRequest,
) (func(out io.Writer) (exit int, err error), error) {
	parsed, err := parseFiles(in)
	if err != nil {
		return nil, err
	}
	in.Names, in.HandMade = nil, nil // only for a machine that is asked directly
	p, err := h.Recent(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkForm(p.View, in.Files, caller); err != nil {
		return nil, err
	}
	hosts := liveHosts(p.View)
	notes, err := verifyNotes(in, parsed, hosts)
	if err != nil {
		return nil, err
	}
	tasks := []verifyTask{{to: host{id: h.Machine}, request: in}}
	if in.Machine != "" {
		if tasks[0].to.id, err = p.Find(string(in.Machine)); err != nil {
			return nil, err
		}
	} else if split := hosts.split(in, parsed, h.Machine); len(split) > 0 {
		tasks = split
	} else if h.Local == nil {
		return nil, control.RunsNothing()
	}
	known := func(name unit.Name) bool {
		_, ok := p.View.Get(registry.UnitKey(name))
		return ok && caller.Sees(registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSet())
	}
	return func(out io.Writer) (int, error) {
		_, _ = io.WriteString(out, notes) // if the caller left, that shows below
		exit := 0
		for _, e := range tasks {
			others := []host{e.to}
			if in.Machine == "" {
				others = hosts.like(e.to)
			}
			var first error
			for _, m := range others {
				var said bytes.Buffer
				code, err := h.Ask(p, m.id, func(at control.Local) (int, error) { return at.Verify(ctx, e.request, &said) })
				if err != nil {
					first = cmp.Or(first, err)
					continue
				}
				first = nil
				exit = max(exit, code)
				_, _ = io.WriteString(out, withSiblings(said.String(), known)) // if the caller left, that shows below
				break
			}
			if first != nil {
				return exit, first
			}
		}
		return exit, nil
	}, nil
}

// verifyNotes returns the problems that some machines' systemd would find in
// the files and the newest would not, one per line. The error is the one that
// submitting would give.
func verifyNotes(in api.VerifyRequest, parsed []*unit.File, hosts hosts) (string, error) {
	var notes strings.Builder
	for i, f := range parsed {
		name := in.Files[i].Name
		problems := checkFile(name, f, hosts, in.AllowUnknown)
		if err := unit.Errors(problems); err != nil {
			return "", api.BadRequest("%v", err)
		}
		anywhere := checkFile(name, f, hostsOf(nil), in.AllowUnknown) // the caller has seen that
		for _, p := range problems {
			if !slices.Contains(anywhere, p) {
				fmt.Fprintln(&notes, p)
			}
		}
	}
	return notes.String(), nil
}

// ValidateLocalVerify refuses a malformed request to this machine's systemd, and completes the names of its files.
func ValidateLocalVerify(in api.VerifyRequest) error {
	asksOnlyForNames := len(in.Files) == 0 && len(in.Names)+len(in.HandMade) > 0
	if asksOnlyForNames {
		return nil
	}
	_, err := parseFiles(in)
	return err
}

// verifyWait is how long a change waits for machines' systemds to check its
// files, and askWait how long for one of them. After that the check is left to
// the machines that get the units.
const (
	verifyWait = 20 * time.Second
	askWait    = 6 * time.Second
)

// verifyFiles asks systemd to check the files that are new to their units, each on a
// machine that the unit may be placed on: this machine, if possible. What
// systemd would refuse or ignore is the error. If it can't be asked, that is
// noted.
func (c *checker) verifyFiles(ctx context.Context) error {
	request := api.VerifyRequest{AllowUnknown: c.AllowUnknown, Alone: true}
	var parsed []*unit.File
	asked := map[unit.Hash]bool{} // instances of a template have one file
	for _, change := range c.fresh {
		if !asked[change.File] {
			asked[change.File] = true
			request.Files = append(request.Files, api.VerifyFile{Name: change.Name, File: c.Files[change.File]})
			parsed = append(parsed, c.parsed[change.Name])
		}
	}
	ctx, cancel := context.WithTimeout(ctx, verifyWait)
	defer cancel()
	var bad []string
	for _, e := range c.hosts.split(request, parsed, c.applier.Machine) {
		var said []string
		var first error
		for _, m := range c.hosts.like(e.to) {
			var err error
			if said, err = c.askToVerify(ctx, m, e.request); err == nil {
				first = nil
				break
			}
			first = cmp.Or(first, err)
		}
		if err := first; err != nil {
			c.notes = append(c.notes, fmt.Sprintf("systemd has not checked the files yet, and will before the units start: %v", err))
			continue
		}
		bad = append(bad, said...)
	}
	if len(bad) > 0 {
		return api.BadRequest("%s", strings.Join(bad, "\n"))
	}
	return nil
}

// askToVerify asks one machine's systemd to check files. What is wrong with them is
// returned, a line each; what is worth a warning is noted.
func (c *checker) askToVerify(ctx context.Context, m host, r api.VerifyRequest) (bad []string, err error) {
	h := c.applier
	p := c.snapshot
	ctx, cancel := context.WithTimeout(ctx, askWait)
	defer cancel()
	var out bytes.Buffer
	if rest := h.Passed.without(m, r); len(rest.Files) > 0 {
		if _, err := h.Ask(p, m.id, func(at control.Local) (int, error) { return at.Verify(ctx, rest, &out) }); err != nil {
			return nil, err
		}
		if out.Len() == 0 {
			h.Passed.add(m, rest)
		}
	}
	for line := range strings.Lines(out.String()) {
		line = strings.TrimSpace(line)
		text, warning := strings.CutPrefix(line, "warning: ")
		said, where := m.attribute(text)
		known := func(note string) bool { return strings.Contains(where, ":") && strings.HasPrefix(note, where+":") }
		if warning && !slices.ContainsFunc(c.notes, known) { // we have already warned about this line ourselves
			c.notes = append(c.notes, said)
		} else if line != "" && !warning {
			bad = append(bad, said)
		}
	}
	for _, f := range r.Files {
		c.verifiedBy[unit.HashOf(f.File)] = m.version
	}
	return bad, nil
}

// attribute adds the machine to a message from its systemd, "name:line: what" or
// "name: what"; where is the part before the space.
func (m host) attribute(text string) (said, where string) {
	where, what, ok := strings.Cut(text, ": ")
	if !ok || strings.ContainsAny(where, " ") {
		return fmt.Sprintf("systemd %d on %s: %s", m.systemd, m.machine, text), text
	}
	return fmt.Sprintf("%s: systemd %d on %s: %s", where, m.systemd, m.machine, what), where
}

// withSiblings adds what the cluster knows about required units that a machine's
// systemd did not find: a unit that the cluster has is placed on the same machine.
func withSiblings(said string, known func(unit.Name) bool) string {
	var b strings.Builder
	for line := range strings.Lines(said) {
		before, what, found := strings.Cut(line, ": Failed to create ")
		_, name, missing := strings.Cut(strings.TrimSpace(what), "/start: Unit ")
		name, ends := strings.CutSuffix(name, " not found.")
		if !found || !missing || !ends {
			b.WriteString(line)
			continue
		}
		if template, ok := unit.Name(name).Template(); !known(unit.Name(name)) && !(ok && known(template)) {
			fmt.Fprintf(&b, "%s: it requires %s, which neither the cluster nor this machine has; submit it, too\n", before, name)
		}
	}
	return b.String()
}

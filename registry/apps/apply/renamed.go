package apply

import (
	"bytes"
	"cmp"
	"path"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// A set that was applied with --as is a separate copy of its directory. The checks here keep it
// from sharing a name or a path with any other unit. Units that were not renamed may share them
// with each other, as they always could.

// claimant is a unit with one of its claims, whose specifiers are expanded.
type claimant struct {
	unit.Claim
	unit    unit.Name
	set     string
	renamed bool
}

// claimReader reads the claims of units, and renders each text once for all its instances.
type claimReader struct {
	text  func(unit.Hash) []byte
	known map[claimedFile][]unit.Claim
}

type claimedFile struct {
	prefix string
	file   unit.Hash
}

func (r claimReader) of(name unit.Name, file unit.Hash) (claims []unit.Claim) {
	if file == "" || name.IsTemplate() {
		return nil
	}
	key := claimedFile{name.Prefix(), file}
	written, known := r.known[key]
	if !known {
		if l, err := container.Load(name, r.text(file)); err == nil { // otherwise it doesn't run
			written = l.File.Claims(name)
			for i := range written {
				written[i].Line = l.Line(lineOf(l.Text, written[i]))
			}
		}
		r.known[key] = written
	}
	for _, c := range written {
		var err error
		if c.Name, err = name.Expand(c.Name); err == nil && (c.Kind != unit.ClaimVolume || run.IsName(c.Name)) {
			claims = append(claims, c)
		}
	}
	return claims
}

// lineOf is the line of a rendered text that has a claim. Each flag of a rendered command has a
// line of its own, which stands for another of the user's.
func lineOf(text []byte, c unit.Claim) int {
	n := 0
	for line := range bytes.Lines(text) {
		if n++; n < c.Line {
			continue
		}
		if bytes.Contains(line, []byte(c.Name)) {
			return n
		}
		if !bytes.HasSuffix(line, []byte("\\\n")) {
			break
		}
	}
	return c.Line
}

// appliedAs returns a function that says under which name a text was applied; empty if it was not
// renamed. It reads each text once.
func (c *changeSet) appliedAs(view registry.View) func(unit.Name, unit.Hash) string {
	known := map[unit.Hash]string{}
	return func(name unit.Name, file unit.Hash) string {
		as, read := known[file]
		if text := c.text(view, file); !read && bytes.Contains(text, []byte(scope.KeyName+"=")) {
			if f, err := unit.Parse(string(name), text); err == nil {
				as = f.AppliedAs()
			}
		}
		known[file] = as
		return as
	}
}

// checkRenamed refuses new claims that collide with those of another set, if one of the two sets is
// renamed. A claim that a unit has already is never refused, so its other settings can change.
func (c *checker) checkRenamed() error {
	view := c.snapshot.View
	reader := claimReader{func(h unit.Hash) []byte { return c.text(view, h) }, map[claimedFile][]unit.Claim{}}
	appliedAs := c.appliedAs(view)
	wanted := newClaimIndex()
	for _, change := range c.Changes {
		if change.File == "" || isFileOf(view, change.Name, change.File) {
			continue
		}
		text, as := c.text(view, change.File), appliedAs(change.Name, change.File) // also a text that a rollback brings back
		renamed := as != ""
		if !renamed && !bytes.Contains(text, []byte("/")) && !bytes.Contains(text, []byte("Directory")) {
			continue // it names no path
		}
		old := registry.Lookup[registry.Unit](view, registry.UnitKey(change.Name))
		if old.GetTarget() == registry.Target_GONE {
			old = nil
		}
		if renamed && change.Set != "" && old != nil && cmp.Or(old.Set, appliedAs(change.Name, unit.Hash(old.File))) != change.Set {
			return api.BadRequest("%s:1: with its prefix the unit is %[1]s, which exists outside this application; rename the file, or choose another name for --as", change.Name)
		}
		had := reader.of(change.Name, unit.Hash(old.GetFile()))
		for _, claim := range reader.of(change.Name, change.File) {
			isNew := !slices.ContainsFunc(had, func(h unit.Claim) bool { return h.Kind == claim.Kind && h.Name == claim.Name })
			if isNew && (renamed || claim.Kind == unit.ClaimWritten) {
				wanted.add(claimant{claim, change.Name, cmp.Or(change.Set, old.GetSet(), as), renamed})
			}
		}
	}
	if len(wanted.exact) == 0 {
		return nil
	}
	changes := c.changesByName()
	for name, rec := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
		u, err := registry.Decode[registry.Unit](rec)
		if err != nil || u.GetTarget() == registry.Target_GONE || changes[name].File != "" || changes[name].Target == api.TargetGone {
			continue
		}
		other := claimant{unit: name, set: u.GetSet(), renamed: appliedAs(name, unit.Hash(u.GetFile())) != ""}
		if !other.renamed && !wanted.renamed {
			continue
		}
		for _, other.Claim = range reader.of(name, unit.Hash(u.GetFile())) {
			if mine, found := wanted.collision(other); found {
				return collisionError(mine, other, c.caller)
			}
		}
	}
	return wanted.checkOwners(view)
}

// checkOwners refuses a renamed volume that another set has left behind.
func (x *claimIndex) checkOwners(view registry.View) error {
	for name, rec := range registry.Under[string](view, registry.VolumeOwnersPrefix) {
		for _, c := range x.exact[claimKey{unit.ClaimVolume, name}] {
			if owner, err := registry.Decode[registry.Owner](rec); err == nil && c.renamed && owner.Set != c.set {
				return api.BadRequest("%s:%d: with its prefix the volume is %s, which belongs to another application; rename it, or choose another name for --as", c.unit, c.Line, name)
			}
		}
	}
	return nil
}

// claimIndex finds the claims of a request that another unit's claim collides with.
type claimIndex struct {
	exact   map[claimKey][]claimant
	below   map[string][]claimant // paths, by each directory above them
	renamed bool                  // some are a renamed unit's
}

type claimKey struct {
	kind unit.ClaimKind
	name string
}

func newClaimIndex() *claimIndex {
	return &claimIndex{exact: map[claimKey][]claimant{}, below: map[string][]claimant{}}
}

func (x *claimIndex) add(c claimant) {
	x.renamed = x.renamed || c.renamed
	key := claimKey{c.Kind, c.Name}
	if slices.ContainsFunc(x.exact[key], func(has claimant) bool { return has.set == c.set && has.renamed == c.renamed }) {
		return
	}
	x.exact[key] = append(x.exact[key], c)
	if c.Kind == unit.ClaimRead || c.Kind == unit.ClaimWritten {
		for dir := path.Dir(c.Name); dir != "/"; dir = path.Dir(dir) {
			x.below[dir] = append(x.below[dir], c)
		}
	}
}

// collision returns a claim that can't stand beside other. A path collides with one that the other
// unit writes to if it is the same or below it; if both write, also if it is above it.
func (x *claimIndex) collision(other claimant) (claimant, bool) {
	candidates := x.exact[claimKey{other.Kind, other.Name}]
	switch other.Kind {
	case unit.ClaimRead:
		return claimant{}, false
	case unit.ClaimWritten:
		candidates = slices.Concat(candidates, x.exact[claimKey{unit.ClaimRead, other.Name}], x.below[other.Name])
		for dir := path.Dir(other.Name); dir != "/"; dir = path.Dir(dir) {
			candidates = append(candidates, x.exact[claimKey{unit.ClaimWritten, dir}]...)
		}
	}
	for _, c := range candidates {
		if (c.renamed || other.renamed) && c.set != other.set {
			return c, true
		}
	}
	return claimant{}, false
}

func collisionError(mine, other claimant, caller control.Caller) error {
	owner := string(other.unit)
	if caller.IsDeployer() && !slices.Contains(caller.Sets, other.set) {
		owner = "a unit of another application"
	} else if other.set != "" {
		owner += " of the application " + other.set
	}
	if other.Kind != unit.ClaimWritten {
		return api.BadRequest("%s:%d: with its prefix the %s is %s, which %s has already; rename it, or choose another name for --as",
			mine.unit, mine.Line, mine.Kind, mine.Name, owner)
	}
	if other.Name != mine.Name {
		owner += " writes to " + other.Name
	} else {
		owner += " writes to it"
	}
	return api.BadRequest("%s:%d: it uses the path %s, and %s; use a volume, a path of its own such as /srv/%%N, or make both read-only",
		mine.unit, mine.Line, mine.Name, owner)
}

package apply

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/policy/secretsize"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"google.golang.org/protobuf/proto"
)

// changeSet is an Apply whose names, files and targets make sense by themselves.
type changeSet struct {
	api.Apply
	parsed     map[unit.Name]*unit.File // of changes that bring a file
	fresh      []api.Change             // the changes whose file is new to the unit; set once checkFiles has passed
	verifiedBy map[unit.Hash]string     // the version of the systemd that accepted a file
	needs      map[unit.Hash]int        // the oldest systemd that supports a file
	notes      []string
	data       []api.DataEffect
	routes     []api.RouteEffect
	sitesDown  []api.RouteEffect // only in a dry run; unlike routes, they end no protection
	rise       version.Rise      // is written with the first transaction
	isRelease  bool
	waits      bool                // see CheckMode
	restarts   map[unit.Name]int   // how many instances of a template are to be restarted; see restartsSeveral
	traced     map[unit.Name]trace // see awaitsRollback
	same       bundle.Alike        // the last question to sameOnMachine

	references int // see refer

	public *publicImages // set by startImageLookups

	protections     protections
	restoresRelease bool // it is the rollback of a set

	files        map[unit.Hash]*unit.File  // each is parsed once
	lines        lineCount                 // of these
	perInstance  map[unit.Hash]bool        // see groupOf
	images       map[unit.Hash]namedImages // see imagesIn
	renewed      map[unit.Name]bool        // the templates that take the latest pushes
	unpinnable   map[string]bool           // see noteUnpinnable
	secretSizes  secretsize.Cache
	hidesSecrets bool            // the caller may learn nothing about secrets, so their sizes are not checked
	assumed      map[string]bool // in a dry run, the secrets of AssumeSecrets
}

// checkApply refuses what is wrong regardless of what the registry holds.
func checkApply(a api.Apply, changesMax int) (*changeSet, error) {
	if len(a.Changes) == 0 {
		return nil, api.BadRequest("apply: no changes are given")
	}
	if len(a.Changes) > changesMax {
		return nil, api.BadRequest("apply: %d changes at once; give at most %d", len(a.Changes), changesMax)
	}
	for hash, src := range a.Files {
		if unit.HashOf(src) != hash {
			return nil, api.BadRequest("apply: file %s has the hash %s; send it again", hash.Short(), unit.HashOf(src).Short())
		}
	}
	a.Why = calls.ClipReason(a.Why)
	c := &changeSet{Apply: a, parsed: map[unit.Name]*unit.File{}, verifiedBy: map[unit.Hash]string{}, needs: map[unit.Hash]int{},
		files: map[unit.Hash]*unit.File{}, perInstance: map[unit.Hash]bool{}, secretSizes: secretsize.Cache{},
		images: map[unit.Hash]namedImages{}, renewed: map[unit.Name]bool{}, unpinnable: map[string]bool{}}
	c.protections.kept = map[unit.Name]api.KeptProtection{}
	c.protections.secrets = map[unit.Name]keptSecrets{}
	seen := map[unit.Name]bool{}
	for _, change := range a.Changes {
		if err := c.checkChange(change); err != nil {
			return nil, err
		}
		if seen[change.Name] {
			return nil, api.BadRequest("apply: %s is named twice", change.Name)
		}
		if seen[change.Name] = true; change.NewImages && change.Name.IsTemplate() {
			c.renewed[change.Name] = true
		}
	}
	return c, nil
}

func (c *changeSet) checkChange(change api.Change) error {
	full, err := unit.ParseName(string(change.Name))
	if err != nil {
		return api.BadRequest("%v", err)
	}
	if full != change.Name {
		return api.BadRequest("unit name %s: give it in full: %s", change.Name, full)
	}
	target := registry.Target_TARGET_UNSPECIFIED
	if change.Target != "" {
		var ok bool
		if target, ok = status.ParseTarget(change.Target); !ok {
			return api.BadRequest("%s: there is no target %q; use inactive, loaded, launched or gone", change.Name, change.Target)
		}
	}
	if change.Name.IsTemplate() && (target == registry.Target_LOADED || target == registry.Target_LAUNCHED || change.Restart) {
		return api.BadRequest("%s: a template can't run; use an instance of it, such as %s", change.Name, change.Name.InstanceOf("1"))
	}
	if of, reserved := change.Name.StandsInFor(); reserved && target != registry.Target_GONE {
		return api.BadRequest("%s: that name is reserved for the surge instance of %s during its updates; name that unit, or rename the file", change.Name, of)
	}
	src, ok := c.Files[change.File]
	if change.File == "" || !ok {
		return nil
	}
	if f := c.files[change.File]; f != nil {
		c.parsed[change.Name] = f.Named(string(change.Name))
		return nil
	}
	if c.parsed[change.Name], err = c.lines.parse(change.Name, src); err != nil {
		return err
	}
	c.files[change.File] = c.parsed[change.Name]
	return checkBundleSize(c.Files, change.Name, src)
}

// step is the result of one change: the unit's new record and the condition
// under which it may be written.
type step struct {
	name          unit.Name
	record        *registry.Unit // nil: nothing to write
	result        *registry.Unit // the unit after it
	preconditions []registry.Precondition
	file          unit.Hash         // that the record refers to
	touch         []registry.Record // written again unchanged, so that a concurrent removal of them notices
	pushed        []string          // its images that are pushed ones

	confinedTo string // the set as whose unit it is judged, although the caller is an operator; see markConfined
}

// plan says what the changes result in, given what the registry holds. It reads
// no clock but now and changes nothing.
func (c *changeSet) plan(view registry.View, who string, now time.Time) ([]step, error) {
	lost := map[unit.Name]bool{}
	for _, change := range c.Changes {
		if registry.Lookup[registry.Unit](view, registry.UnitKey(change.Name)) == nil {
			lost[change.Name] = true
		}
	}
	known := traces(view, lost)
	steps := make([]step, 0, len(c.Changes))
	snapshot := status.New(view, nil, status.Health{}, now)
	for _, change := range c.Changes {
		s, err := c.planChange(snapshot, change, known[change.Name], who, now)
		if err == nil {
			err = c.refer(s.name, len(s.preconditions)-1)
		}
		if err != nil {
			return nil, err
		}
		steps = append(steps, s)
	}
	c.confirmByDefault(view, steps)
	c.closeByDefault(view, steps)
	return steps, nil
}

// referencesMax bounds a plan's memory: each instance has its own guards for all that its file names.
const referencesMax = 2_000_000

// refer counts the records and hosts that a unit names.
func (c *changeSet) refer(name unit.Name, n int) error {
	if c.references += n; c.references > referencesMax {
		return api.BadRequest("%s: with this unit, the request names more than %d secrets, volumes and hosts; change fewer units at once", name, referencesMax)
	}
	return nil
}

func (c *changeSet) planChange(p *status.Snapshot, change api.Change, known trace, who string, now time.Time) (step, error) {
	view := p.View
	rec, present := view.Get(registry.UnitKey(change.Name))
	s := step{name: change.Name, preconditions: []registry.Precondition{{Key: registry.UnitKey(change.Name),
		Modified: rec.Modified}}}
	old, err := c.before(rec, change)
	if err != nil {
		return s, err
	}
	leaving := old.GetTarget() == registry.Target_GONE
	if change.Target == api.TargetGone && present && leaving {
		s.result = old
		if registry.SparesRun(old) { // a release has removed it, and waits for its run
			s.record = proto.CloneOf(old)
			s.record.SpareGeneration = 0
		}
		return s, nil
	}
	// A unit that only machines have can be destroyed, too: they drop it when they
	// see such a record.
	stray := change.Target == api.TargetGone && known.target != registry.Target_TARGET_UNSPECIFIED
	back, err := c.backTo(view, &change, old)
	if err != nil {
		return s, err
	}
	images, err := newImages(change, old)
	if err != nil {
		return s, err
	}
	file, err := c.resolveFile(p, change, old, present && !leaving || stray, &s)
	if err != nil {
		return s, err
	}
	next := file.inside(old)
	if !present || leaving {
		next.OneOff = change.OneOff
	} else if change.OneOff && !old.GetOneOff() {
		return s, api.Conflict("%s exists, so it can't be a one-off unit; choose another name", change.Name)
	}
	if next.Target, err = targetOf(change, old, !present || leaving, known); err != nil {
		return s, err
	}
	if err := c.resolveSecrets(p, change, old, next, &s); err != nil {
		return s, err
	}
	images = c.pinPushed(p, change, old, next, images, &s)
	// Asking for a state once more counts: a unit that ended is started again.
	asked := change.Target == api.TargetLoaded || change.Target == api.TargetLaunched || change.Restart
	if present && !asked && back == nil && images == nil && next.File == old.GetFile() && next.Target == old.GetTarget() && next.AllowUnknown == old.GetAllowUnknown() &&
		maps.Equal(next.Secrets, old.GetSecrets()) {
		s.keep(old, change.Set, file.hash)
		return s, nil
	}
	next.Set = cmp.Or(change.Set, next.Set)
	s.file = file.hash
	if next.File != old.GetFile() {
		if err := checkBundleStored(c.Files, view, change.Name, c.text(view, s.file)); err != nil {
			return s, err
		}
	}
	next.Generation = registry.NextGeneration(max(old.GetGeneration(), known.generation), registry.Lookup[registry.Cluster](view, registry.ClusterKey))
	if change.Restart || leaving { // a destroyed unit may still wait for its turn to stop
		next.RestartGeneration = next.Generation
	}
	if change.Restart && change.Recreate {
		next.RecreateGeneration = next.Generation
	}
	if change.Watch {
		next.WatchGeneration = next.Generation
	}
	alike := c.sameOnMachine(view, old.GetFile(), next.File)
	// A job that has done its work isn't run again for new secrets either.
	isSameRun := asksForNoRun(change, alike && next.File != old.GetFile()) || change.NewSecrets && images == nil
	if isSameRun && registry.IsFinished(old) {
		next.Finished = next.Generation
	}
	if present && !leaving && !endsRun(change) {
		registry.SpareRun(old, next, isSameRun)
	}
	next.Who, next.Why, next.ChangedUnixMs = who, c.Why, now.UnixMilli()
	if change.Target != "" {
		next.StoppedFor = ""
	}
	if back != nil || next.File != "" && (images != nil || next.File != old.GetFile() || !maps.Equal(next.Secrets, old.GetSecrets())) {
		c.newVersion(next, old, alike, back, images, who, now)
		if old.GetTarget() == registry.Target_LAUNCHED && c.traceOf(view, change.Name).works() {
			registry.MarkSettled(old, next)
		}
	}
	if err := c.checkGivenUp(p, old, next, back != nil, &s); err != nil {
		return s, err
	}
	next.Rollout = c.rollout(p, change, old, next, alike)
	if registry.UnderWay(next) {
		next.Rollout.AllowsStatusChange = c.AllowStatusChange
		next.Rollout.Database = string(c.Databases[change.Name])
	}
	s.record, s.result = next, next
	return s, c.checkSecrets(view, change, old, next)
}

// keep leaves the unit as it is, except for the set that it belongs to, which does not count
// as a change.
func (s *step) keep(old *registry.Unit, set string, file unit.Hash) {
	s.result = old
	if set != "" && set != old.GetSet() {
		s.record = proto.CloneOf(old)
		s.record.Set = set
		s.file, s.result = file, s.record
	}
}

// before is the unit as it was, empty if there was none; rec is its record.
func (c *changeSet) before(rec registry.Record, change api.Change) (*registry.Unit, error) {
	if rec.Key == "" {
		return &registry.Unit{}, nil
	}
	old, err := registry.Decode[registry.Unit](rec)
	if err != nil && change.Target != api.TargetGone && change.File == "" {
		return nil, api.Conflict("%v; submit the unit again, or destroy it", err)
	} else if err != nil {
		old = &registry.Unit{Generation: uint64(rec.Modified)} // above any it had
	}
	return old, c.unchanged(change.Name, rec, old)
}

// targetOf returns a unit's target after a change; fresh says that its earlier state doesn't
// count.
func targetOf(change api.Change, old *registry.Unit, fresh bool, known trace) (registry.Target, error) {
	target := old.GetTarget()
	if change.Target != "" {
		target, _ = status.ParseTarget(change.Target)
	} else if fresh || target == registry.Target_TARGET_UNSPECIFIED {
		target = max(known.target, registry.Target_INACTIVE)
	}
	if change.Restart && target != registry.Target_LAUNCHED {
		return target, api.Conflict("restart %s: it is not launched (target %s); start it instead: clusterctl start %s", change.Name, status.TargetWords[target], change.Name)
	}
	return target, nil
}

// unchanged refuses a change of a unit whose record has changed after c.Since. The engine
// may have changed it, for example to note that an update has ended; the user should look
// again in that case, too.
func (c *changeSet) unchanged(name unit.Name, rec registry.Record, u *registry.Unit) error {
	if c.Since == 0 || rec.Modified <= c.Since {
		return nil
	}
	return api.ChangedSince.Errorf("%s: it has changed after revision %d, and is at %d now; the last change by a person was by %s%s; check it again: clusterctl history %s",
		name, c.Since, rec.Modified, cmp.Or(u.GetWho(), "the cluster"), strings.TrimSuffix(": "+u.GetWhy(), ": "), name)
}

// accepted is a unit's file and what was found when it was submitted.
type accepted struct {
	hash         unit.Hash
	allowUnknown bool
	verifiedBy   string
	needs        uint32
}

// inside returns a copy of the old unit with this file.
func (a accepted) inside(old *registry.Unit) *registry.Unit {
	next := proto.CloneOf(old)
	next.Wish = nil // a new change overrides the wish
	if old.GetTarget() == registry.Target_GONE {
		next.Set = "" // a new unit of that name belongs to no set yet
	}
	next.File, next.AllowUnknown, next.VerifiedBy, next.NeedsSystemd = string(a.hash), a.allowUnknown, a.verifiedBy, a.needs
	return next
}

func acceptedOf(u *registry.Unit) accepted {
	return accepted{unit.Hash(u.GetFile()), u.GetAllowUnknown(), u.GetVerifiedBy(), u.GetNeedsSystemd()}
}

// resolveFile says which file the unit has after the change.
func (c *changeSet) resolveFile(p *status.Snapshot, change api.Change, old *registry.Unit, known bool, s *step) (accepted, error) {
	view, present := p.View, unit.Hash(old.GetFile())
	switch {
	case known && change.Target == api.TargetGone:
		return acceptedOf(old), nil
	case !known && change.Existing, !known && (change.Restart || change.Target == api.TargetGone):
		return accepted{}, status.UnknownUnit(change.Name)
	case known && change.File == present && c.AllowUnknown:
		return accepted{hash: present, allowUnknown: true, verifiedBy: old.GetVerifiedBy()}, nil
	case known && takesNewest(p, change, old):
		return c.templatesFile(view, change.Name, s)
	case known && (change.File == "" || change.File == present):
		return acceptedOf(old), nil
	case known && !change.Replace && present != "":
		return accepted{}, api.OtherText.Errorf("%s: the cluster has it with another file (%s, not %s); compare with clusterctl cat %s, "+
			"then give --replace to change it", change.Name, present.Short(), change.File.Short(), change.Name)
	case change.File != "":
		return accepted{change.File, c.AllowUnknown, c.verifiedBy[change.File], uint32(c.needs[change.File])}, c.checkKnownFile(view, change.Name, change.File)
	}
	return c.templatesFile(view, change.Name, s)
}

// templatesFile is what an instance has from its template.
func (c *changeSet) templatesFile(view registry.View, name unit.Name, s *step) (accepted, error) {
	template, ok := name.Template()
	if !ok {
		return accepted{}, status.UnknownUnit(name)
	}
	rec, ok := view.Get(registry.UnitKey(template))
	if !ok {
		return accepted{}, status.UnknownUnit(name)
	}
	t, err := registry.Decode[registry.Unit](rec)
	if err != nil {
		return accepted{}, api.Conflict("%s: its template: %v; submit %s again", name, err, template)
	}
	if t.GetTarget() == registry.Target_GONE {
		return accepted{}, status.UnknownUnit(name)
	}
	if err := c.unchanged(template, rec, t); err != nil {
		return accepted{}, err
	}
	s.preconditions = append(s.preconditions, registry.Precondition{Key: rec.Key, Modified: rec.Modified})
	return acceptedOf(t), c.checkKnownFile(view, name, unit.Hash(t.GetFile()))
}

// checkKnownFile makes sure that a file the request did not bring along is in
// the registry and good for the unit.
func (c *changeSet) checkKnownFile(view registry.View, name unit.Name, hash unit.Hash) error {
	if c.parsed[name] != nil {
		return nil
	}
	src, ok := c.Files[hash]
	if !ok {
		rec, inRegistry := view.Get(registry.FileKey(hash))
		if !inRegistry {
			return errNotStored(name, hash)
		}
		src = rec.Value
	}
	if err := usable(name, src); err != nil {
		return api.BadRequest("%v", err)
	}
	return nil
}

func errNotStored(name unit.Name, hash unit.Hash) error {
	return api.BadRequest("%s: file %s is not in the cluster store; include its content in the request", name, hash.Short())
}

// checkSecrets refuses a change that starts a unit, or gives it a new text, if its secrets are
// too large. A unit that has such secrets already can still be stopped and destroyed.
func (c *changeSet) checkSecrets(view registry.View, change api.Change, old, next *registry.Unit) error {
	starts := change.Target == api.TargetLaunched || change.Restart
	if len(next.GetSecrets()) == 0 || c.hidesSecrets || !starts && next.GetFile() == old.GetFile() {
		return nil
	}
	return secretsize.Check(change.Name, c.text(view, unit.Hash(next.GetFile())), func(name string) int {
		return c.secretSizes.Of(view, name, next.GetSecrets()[name])
	})
}

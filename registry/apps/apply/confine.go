package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
)

// admit refuses a deployer's changes of units that are not, and would not be, in its sets. It
// comes before all other checks, whose messages describe the unit. It gives a new instance the
// set of its template.
func (c *checker) admit() error {
	view := c.snapshot.View
	caller := c.caller
	if !caller.IsDeployer() {
		return nil
	}
	c.Changes = slices.Clone(c.Changes)
	lost := map[unit.Name]bool{}
	for _, change := range c.Changes {
		if _, stored := view.Get(registry.UnitKey(change.Name)); !stored {
			lost[change.Name] = true
		}
	}
	onMachines := traces(view, lost)
	for i, change := range c.Changes {
		if change.Set != "" && !caller.Sees(change.Set) {
			return api.Refused("%s: %s is not an application of yours; you may change only %s", change.Name, change.Set, strings.Join(caller.Sets, ", "))
		}
		set, err := setOf(view, change, onMachines[change.Name] != trace{}, caller)
		if err != nil {
			return err
		}
		c.Changes[i].Set = set
	}
	return c.checkFilesSeen(visibility.New(view, caller.Sets))
}

// setOf returns the Set for a deployer's change. stray says that machines have a unit of that name
// whose record is lost.
func setOf(view registry.View, change api.Change, stray bool, caller control.Caller) (string, error) {
	_, stored := view.Get(registry.UnitKey(change.Name))
	old := registry.Lookup[registry.Unit](view, registry.UnitKey(change.Name))
	var template *registry.Unit
	if name, ok := change.Name.Template(); ok {
		template = registry.Lookup[registry.Unit](view, registry.UnitKey(name))
	}
	// An admin may put an instance into a set without its template. A start takes the template's text.
	starts := change.Restart || change.Target == api.TargetLaunched || change.Target == api.TargetLoaded
	usesTemplate := template != nil && (!stored || change.File == "" && starts && old.GetFile() != template.GetFile())
	switch {
	case stored && old.GetSet() == "" && old.GetTarget() != registry.Target_GONE && caller.Sees(template.GetSet()):
		return "", visibility.DetachedError(change.Name)
	case stray, stored && !caller.Sees(old.GetSet()), usesTemplate && !caller.Sees(template.GetSet()):
		if change.File == "" {
			return "", status.UnknownUnit(change.Name)
		}
		return "", api.Refused("%s: the name is taken; choose another name", change.Name)
	case change.Set != "", stored && (old.GetTarget() != registry.Target_GONE || change.Target == api.TargetGone):
		return change.Set, nil
	case template == nil && change.File != "":
		return "", api.Refused("%s: a deployer's unit must belong to an application; put it into the application's directory, and run clusterctl apply", change.Name)
	}
	return template.GetSet(), nil
}

// bequeathImplicit adds the writes that record the owners of destroyed units' implicit volumes, and
// choose those of new units.
func (c *changeSet) bequeathImplicit(view registry.View, steps []step, caller control.Caller) {
	ledger := ownership.New(view, nil)
	for i, s := range steps {
		if s.record.GetTarget() == registry.Target_GONE {
			steps[i].touch = append(s.touch, ledger.BequeathImplicit(s.name)...)
		} else if s.record != nil {
			records, notes := ledger.Inherit(s.name, s.record.Set, caller.IsDeployer())
			steps[i].touch = append(s.touch, records...)
			c.noteOnce(notes...)
		}
	}
}

// confine refuses the steps that give a deployer's unit what it may not have. For any caller, it
// adds the writes that record the owners of new volumes.
func (c *checker) confine() error {
	view := c.snapshot.View
	steps := c.steps
	caller := c.caller
	if caller.IsDeployer() {
		c.keepBackupSecrets(view, steps)
		if err := checkRevisions(view, steps); err != nil {
			return err
		}
	} else {
		c.markConfined(view, steps)
	}
	c.bequeathImplicit(view, steps, caller)
	var ledger *ownership.Ledger
	var refused []unit.SyntaxError
	for i := range steps {
		s := &steps[i]
		judged := caller.IsDeployer() || s.confinedTo != ""
		if s.record.GetSet() == "" && !judged || !s.bringsNew(view) {
			continue
		}
		if ledger == nil {
			ledger = ownership.New(view, c.members(view, steps))
			ledger.AssumeSecrets(c.assumed)
		}
		m := c.member(view, *s)
		preconditions, ops := ledger.ClaimVolumes(m)
		if caller.IsDeployer() {
			if err := mayDeploy(view, m, caller); err != nil {
				return err
			}
			ops = append(ops, ledger.MarkDeployed(m.Set)...)
		} else if judged && s.record.GetSet() == "" {
			ledger.Detach(m.Name)
		}
		if judged {
			if refused = append(refused, c.judge(view, ledger, m, s.record, caller)...); len(refused) > refusalsMax {
				break
			}
			precondition, op := ledger.Serialize(m.Set)
			preconditions, ops = append(preconditions, precondition), append(ops, op)
		}
		if err := c.refer(s.name, len(preconditions)); err != nil {
			return err
		}
		s.preconditions = append(s.preconditions, preconditions...)
		for _, op := range ops {
			s.touch = append(s.touch, registry.Record{Key: op.Key, Value: op.Value})
		}
	}
	if ledger != nil {
		private, unknown := c.public.judge(ledger)
		refused = append(refused, private...)
		if len(refused) == 0 && unknown != nil {
			return unknown
		}
		c.noteOnce(ledger.FirstWarnings()...)
	}
	if len(refused) > 0 && !caller.IsDeployer() {
		return api.Refused("%v\na deployer may have written the template, so its instances are confined; see clusterctl help grants", refusal(refused))
	}
	return refusal(refused)
}

// noteOnce adds the notes that an earlier planning of the same changes has not added.
func (c *changeSet) noteOnce(notes ...string) {
	for _, note := range notes {
		if !slices.Contains(c.notes, note) {
			c.notes = append(c.notes, note)
		}
	}
}

// mayDeploy refuses a deployer's new text for reasons that don't lie in the text.
func mayDeploy(view registry.View, m ownership.Member, caller control.Caller) error {
	if !caller.Sees(m.Set) {
		return api.Refused("%s: a deployer's unit must belong to one of its applications; run clusterctl apply", m.Name)
	}
	// The defaults are written when the certificate is listed, which may have failed a moment ago.
	if !registry.GrantOf(view, m.Set).GetIsolated() && ownership.AwaitsDefaults(view, m.Set) {
		return api.Conflict("%s: your certificate is not listed yet, so the application %s lacks its limits; try again in a minute", m.Name, m.Set)
	}
	return nil
}

// markConfined finds an operator's steps in which an instance takes a text of its template that a
// deployer may have written. The operator has not seen that text, and the deployer knows the
// names of the instances.
func (c *changeSet) markConfined(view registry.View, steps []step) {
	templates := map[unit.Name]*registry.Unit{} // nil: not in a deployer's set
	passes := map[string]bool{}
	for i := range steps {
		s, file := &steps[i], steps[i].record.GetFile()
		name, isInstance := s.name.Template()
		if _, sent := c.Files[unit.Hash(file)]; !isInstance || sent || file == "" {
			continue
		}
		template, looked := templates[name]
		if !looked {
			if template = registry.Lookup[registry.Unit](view, registry.UnitKey(name)); !ownership.IsDeployed(view, template.GetSet()) {
				template = nil
			}
			templates[name] = template
		}
		if !hasHad(template, file) || hasHad(registry.Lookup[registry.Unit](view, registry.UnitKey(s.name)), file) {
			continue
		}
		key := string(name) + file
		if _, checked := passes[key]; !checked { // one that doesn't pass is an operator's
			passes[key] = len(confine.Check(name, view.File(unit.Hash(file)), view.File).Refused) == 0
		}
		if passes[key] {
			s.confinedTo = template.GetSet()
		}
	}
}

// hasHad says whether a file is that of one of a unit's kept versions. The unit may be nil.
func hasHad(u *registry.Unit, file string) bool {
	return u.GetFile() == file || slices.ContainsFunc(u.GetHistory(), func(v *registry.UnitVersion) bool { return v.GetFile() == file })
}

// bringsNew says whether a step gives its unit a text, an image or a set that it doesn't have,
// or the machine's secret in place of the cluster's.
// Whatever else happens to a unit, it runs what was accepted before, maybe from an admin.
func (s *step) bringsNew(view registry.View) bool {
	if s.record == nil || s.record.GetTarget() == registry.Target_GONE {
		return false
	}
	old := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))
	return old.GetTarget() == registry.Target_GONE || old.GetFile() != s.record.GetFile() || old.GetSet() != s.record.GetSet() ||
		!maps.Equal(old.GetImages(), s.record.GetImages()) || losesSecret(old, s.record)
}

func (c *changeSet) member(view registry.View, s step) ownership.Member {
	m := ownership.Member{Name: s.name, Set: cmp.Or(s.confinedTo, s.record.GetSet())}
	if s.record.GetTarget() != registry.Target_GONE {
		m.Text = c.text(view, unit.Hash(s.record.GetFile()))
	}
	return m
}

func (c *changeSet) members(view registry.View, steps []step) (all []ownership.Member) {
	texts := map[string][]byte{} // each read of the view makes a copy
	for _, s := range steps {
		if s.record == nil {
			continue
		}
		m := c.member(view, s)
		if shared := texts[s.record.File]; shared != nil && m.Text != nil {
			m.Text = shared
		} else if m.Text != nil {
			texts[s.record.File] = m.Text
		}
		all = append(all, m)
	}
	return all
}

// judge adds what only the unit's record shows: a version that comes back may be from before its
// secret was set, and would read the machine's.
func (c *changeSet) judge(view registry.View, ledger *ownership.Ledger, m ownership.Member, record *registry.Unit, caller control.Caller) []unit.SyntaxError {
	refused := ledger.Judge(m, func(h unit.Hash) []byte { return c.text(view, h) })
	if len(refused) > 0 || m.Name.IsTemplate() {
		return refused
	}
	refused = ledger.JudgeImages(m, ownership.ImageUse{Pins: registry.Pinned(record), Sets: caller.Sets, Dry: c.isDry()})
	for _, secret := range status.SecretsIn(m.Name, m.Text) {
		if record.GetSecrets()[secret] == 0 && !c.assumed[secret] && secret != onlyForBackup(m) {
			refused = append(refused, unit.SyntaxError{File: string(m.Name), What: "this version takes the secret " + secret + " from the machine", Fix: "apply a changed file"})
		}
	}
	return refused
}

// refusalsMax is how many refused lines an error lists. All instances of a template have the same.
const refusalsMax = 50

func refusal(refused []unit.SyntaxError) error {
	if len(refused) == 0 {
		return nil
	}
	var lines []string
	for _, e := range refused[:min(len(refused), refusalsMax)] {
		lines = append(lines, e.Error())
	}
	if len(refused) > refusalsMax {
		lines = append(lines, "more lines are refused; to list all: clusterctl verify")
	}
	return api.Refused("%s", strings.Join(lines, "\n"))
}

// checkForm keeps a deployer's files from a machine's systemd unless they are confined: its
// messages would say which paths and units the machine has.
func checkForm(view registry.View, files []api.VerifyFile, caller control.Caller) error {
	if !caller.IsDeployer() {
		return nil
	}
	var refused []unit.SyntaxError
	for _, f := range files {
		if caller.Sees(registry.Lookup[registry.Unit](view, registry.UnitKey(f.Name)).GetSet()) && isFileOf(view, f.Name, unit.HashOf(f.File)) {
			continue // maybe an admin's, and it stays as it is
		}
		refused = append(refused, confine.Check(f.Name, f.File, func(unit.Hash) []byte { return nil }).Refused...)
	}
	return refusal(refused)
}

// VerifyConfined lists each line for which a deployer's change with these files would be refused.
func (h Applier) VerifyConfined(
	ctx context.Context, caller control.Caller, in api.ConfinedRequest,
) (*api.Confined, error) {
	if in.Set == "" && !caller.IsDeployer() {
		return &api.Confined{}, nil
	}
	if _, err := parseFiles(api.VerifyRequest{Files: in.Files}); err != nil {
		return nil, err
	}
	p, err := h.Recent(ctx)
	if err != nil {
		return nil, err
	}
	set, err := setToVerify(p.View, in, caller)
	if err != nil {
		return nil, err
	}
	var members []ownership.Member
	for _, f := range in.Files {
		members = append(members, ownership.Member{Name: f.Name, Set: set, Text: f.File})
	}
	seen := p.View
	if caller.IsDeployer() {
		seen = visibility.New(p.View, caller.Sets).View()
	}
	out, ledger := &api.Confined{Set: set}, ownership.New(p.View, members)
	ledger.AssumeSecrets(toSet(in.AssumeSecrets))
	mayAskRegistries := caller.IsDeployer() || caller.Operates() // a viewer makes no machine contact a host
	for _, m := range members {
		old := registry.Lookup[registry.Unit](p.View, registry.UnitKey(m.Name))
		mayMove := caller.IsDeployer() && caller.Sees(old.GetSet())
		if old != nil && old.GetSet() != set && !mayMove {
			out.Refused = append(out.Refused, api.RefusedLine{Unit: m.Name, What: "the name is taken", Fix: "choose another name"})
		}
		if old.GetSet() == set && isFileOf(p.View, m.Name, unit.HashOf(m.Text)) && caller.IsDeployer() {
			continue // it stays as it is
		}
		refused := ledger.Judge(m, seen.File)
		if len(refused) == 0 && !m.Name.IsTemplate() && mayAskRegistries {
			refused = ledger.JudgeImages(m, ownership.ImageUse{Pins: latestPins(p, m), Sets: caller.Sets, Dry: true})
		}
		for _, e := range refused {
			out.Refused = append(out.Refused, api.RefusedLine{Unit: m.Name, Line: e.Line, What: e.What, Fix: e.Fix})
		}
	}
	private, unknown := h.newPublicImages(ctx, p).judge(ledger)
	if len(out.Refused)+len(private) == 0 && unknown != nil {
		return nil, unknown
	}
	for _, e := range append(private, ledger.JudgeGuards(set)...) {
		out.Refused = append(out.Refused, api.RefusedLine{Unit: unit.Name(e.File), Line: e.Line, What: e.What, Fix: e.Fix})
	}
	out.Warnings = ledger.Warnings()
	return out, nil
}

func setToVerify(view registry.View, in api.ConfinedRequest, caller control.Caller) (string, error) {
	set := in.Set
	for _, f := range in.Files {
		if parsed, err := unit.Parse(string(f.Name), f.File); err == nil {
			set = cmp.Or(set, parsed.AppliedAs())
		}
		if has := registry.Lookup[registry.Unit](view, registry.UnitKey(f.Name)).GetSet(); caller.Sees(has) {
			set = cmp.Or(set, has)
		}
	}
	sets := strings.Join(caller.Sets, ", ")
	switch {
	case set == "" && len(caller.Sets) == 1:
		return caller.Sets[0], nil
	case set == "":
		return "", api.BadRequest("you have several applications (%s); name one with --set", sets)
	case !caller.Sees(set):
		return "", api.Refused("%s is not an application of yours; use one of %s", set, sets)
	}
	return set, nil
}

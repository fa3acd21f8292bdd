package apply

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/container"
)

// mounter is a unit of a change, with the volumes that its next text mounts.
type mounter struct {
	ownership.Use
	name     unit.Name
	hash     unit.Hash
	file     *mountingFile
	external []string
	goesBack bool // it gets an earlier version again
}

// mountingFile is a text that names volumes. It is rendered once for all instances of a template.
type mountingFile struct {
	*container.Loaded
	written []string // see unit.Storage.MountedVolumes
}

// checkOwners refuses the new texts that mount a volume of another set as their own, and those whose
// external volume does not exist.
func (c *checker) checkOwners() error {
	p := c.snapshot
	getsText := func(s step) bool {
		return s.record != nil && s.record.Target != registry.Target_GONE && !isFileOf(p.View, s.name, s.file)
	}
	if !slices.ContainsFunc(c.steps, getsText) {
		return nil
	}
	after, judged := c.readMounts(p.View, c.steps)
	if len(judged) == 0 {
		return nil
	}
	owners := ownership.NewOwners(p, after)
	var refused []unit.SyntaxError
	said := map[[2]string]bool{} // once for a template's instances
	refuse := func(m mounter, volume string, e unit.SyntaxError) {
		if key := [2]string{m.name.Prefix(), volume}; !said[key] && !m.runsUnclaimed(p) {
			said[key] = true
			refused = append(refused, e)
		}
	}
	for _, m := range judged {
		for _, volume := range m.Volumes {
			if rival, found := owners.Rival(m.name, m.Set, volume, m.goesBack); found {
				refuse(m, volume, m.taken(volume, rival, c.caller))
			}
		}
		for _, volume := range m.external {
			if !m.goesBack && !owners.Exists(volume) { // after a rollback, the unit waits for it
				refuse(m, volume, m.missing(volume))
			}
		}
		if len(refused) > refusalsMax {
			break
		}
	}
	return refusal(refused)
}

// readMounts returns what all units of the steps will mount, and those of them that get a new text with volumes.
func (c *changeSet) readMounts(view registry.View, steps []step) (map[unit.Name]ownership.Use, []mounter) {
	after := map[unit.Name]ownership.Use{}
	var judged []mounter
	files := map[claimedFile]*mountingFile{}
	changes := c.changesByName()
	for _, s := range steps {
		if s.record == nil || s.name.IsTemplate() {
			continue
		}
		if s.record.Target == registry.Target_GONE {
			after[s.name] = ownership.Use{}
			continue
		}
		hash := unit.Hash(s.record.File)
		key := claimedFile{s.name.Prefix(), hash}
		if _, isRead := files[key]; !isRead {
			files[key] = readMountingFile(s.name, c.text(view, hash))
		}
		m := files[key].mounter(s.name)
		m.hash = hash
		template, _ := s.name.Template()
		m.Set = cmp.Or(s.record.Set, changes[template].Set, ownership.SetOf(view, s.name, ""))
		m.goesBack = c.restoresRelease || changes[s.name].Version != 0
		after[s.name] = m.Use
		if m.file != nil && !isFileOf(view, s.name, hash) {
			judged = append(judged, m)
		}
	}
	return after, judged
}

// readMountingFile returns nil for a text without volumes.
func readMountingFile(name unit.Name, text []byte) *mountingFile {
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // such a unit doesn't run
	}
	if written := unit.StorageOf(loaded.File, name).MountedVolumes(); len(written) > 0 {
		return &mountingFile{loaded, written}
	}
	return nil
}

// mounter expands the volumes for one unit. f may be nil.
func (f *mountingFile) mounter(name unit.Name) mounter {
	m := mounter{name: name, file: f}
	if f == nil {
		return m
	}
	if bytes.Contains(f.Text, []byte(unit.ExternalVolumeKey)) {
		options, _ := f.File.Options(name) // they were checked
		m.external = options.ExternalVolumes()
	}
	for _, written := range f.written {
		volume, _ := name.Expand(written) // unit.Storage.MountedVolumes has tried that
		if !slices.Contains(m.external, volume) {
			m.Volumes = append(m.Volumes, volume)
		}
	}
	return m
}

// runsUnclaimed says that a machine runs this text already, as after a restore of an older cluster store.
func (m mounter) runsUnclaimed(p *status.Snapshot) bool {
	return slices.ContainsFunc(p.MachinesWithUnits(), func(id registry.MachineID) bool {
		o := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(id, m.name))
		return o.GetUnclaimed() && unit.Hash(o.GetFile()) == m.hash
	})
}

func (m mounter) isComposed() bool { return composed.Read(m.name, m.file.File).Exists() }

// lineOf returns the line of the user's file that names a volume.
func (m mounter) lineOf(volume string) int {
	for _, claim := range m.file.File.Claims(m.name) {
		if name, _ := m.name.Expand(claim.Name); name == volume || name == status.DeclaredName(volume) {
			return m.file.Line(lineOf(m.file.Text, claim))
		}
	}
	v, _ := m.file.File.Last("X-Cluster", unit.ExternalVolumeKey)
	return m.file.Line(max(v.Line, 1))
}

func (m mounter) taken(volume string, rival volumestatus.Mount, caller control.Caller) unit.SyntaxError {
	subject := "the volume " + volume
	if dir, isState := unit.StateDirectoryOf(volume); isState {
		subject = "the state directory " + dir
	}
	owner := "the application " + rival.Set
	switch {
	case !caller.Sees(rival.Set):
		owner = "another application"
	case rival.Set == "":
		owner = string(rival.Unit)
	case rival.Unit == "":
		owner += ", which has left its data there"
	}
	share := fmt.Sprintf("add %s=%s to [X-Cluster]", unit.ExternalVolumeKey, volume)
	if m.isComposed() {
		share = fmt.Sprintf("write {name: %s, external: true} for it under volumes:", volume)
	}
	return unit.SyntaxError{File: string(m.name), Line: m.lineOf(volume), What: subject + " belongs to " + owner,
		Fix: "for separate data, choose another name; to use the same data, " + share}
}

func (m mounter) missing(volume string) unit.SyntaxError {
	line := unit.ExternalVolumeKey + "="
	if m.isComposed() {
		line = "external: true"
	}
	const fix = "to bring its data: clusterctl volume import %s FILE.tar --machine MACHINE; to start with an empty volume, remove %s"
	return unit.SyntaxError{File: string(m.name), Line: m.lineOf(volume),
		What: "the external volume " + volume + " does not exist", Fix: fmt.Sprintf(fix, volume, line)}
}

package sim

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// layout is how an operator has written a group's files. With only a kind and copies, that is one
// service with one volume.
type layout struct {
	always bool // its route has confirm=always, and it has no MaxLoss= but one in copies
	kind   string
	copies string
	extras []string // the endings of the main unit's further volumes
	// side is how a second unit, which has a volume of its own and no Copies=, is tied to the main one.
	side        tie
	volumeFiles bool // the main unit's volumes are .volume files, which have the keys
	wasApart    bool // the side unit was untied at first
	buffers     bool // the units don't sync their writes
}

type tie int

const (
	noSide tie = iota
	byPod
	byMachineOf
	byVolume
	untied // it has Copies=, too, and so begins in a dataset of its own
)

// tier is the metadata that the units ask for.
const tier = "tier"

func (l layout) main() unit.Name { return unit.Name(l.kind + ".service") }

// isCompanion says that a unit is a .volume or .pod file, which comes with the units that require it.
func isCompanion(u unit.Name) bool {
	return unit.MakesVolume(u) || strings.HasSuffix(u.Prefix(), "-pod")
}

func (l layout) files() directory {
	files := directory{}
	keys := "Copies=" + l.copies + "\n"
	if !l.always {
		keys = "MaxLoss=30s\n" + keys
	}
	var volumes []string
	for _, ending := range append([]string{""}, l.extras...) {
		name := l.kind + ending
		if l.volumeFiles {
			files[unit.Name(name+"-volume.service")] = "[Volume]\nVolumeName=" + name + "\n[X-Cluster]\n" + keys
			name += ".volume"
		}
		volumes = append(volumes, name)
	}
	if l.volumeFiles {
		keys = ""
	}
	files[l.main()] = l.unitText(volumes...) + keys + "MachineMetadata=" + tier + "=db\n"
	switch side, own := unit.Name(l.kind+"-side.service"), l.kind+"-side"; l.side {
	case byPod:
		files[unit.Name(l.kind+"-pod.service")], files[side] = "[Pod]\n", l.unitText(own)
	case byMachineOf:
		files[side] = l.unitText(own) + "MachineOf=" + string(l.main()) + "\n"
	case untied:
		files[side] = l.unitText(own) + "MaxLoss=30s\nCopies=2\nMachineMetadata=" + tier + "=db\n"
	case byVolume:
		files[side] = l.unitText(own, volumes[0])
	}
	return files
}

// unitText ends in the section for the cluster.
func (l layout) unitText(volumes ...string) string {
	text, each, end := "[Service]\nExecStart=/usr/bin/nsrun run", " -v ", " db"
	if l.volumeFiles || l.side == byPod {
		text, each, end = "[Container]\nImage=db", "\nVolume=", ""
	}
	if l.side == byPod {
		end = "\nPod=" + l.kind + ".pod"
	}
	for _, name := range volumes {
		text += each + name + ":/mnt/" + name
	}
	return text + end + "\n[X-Cluster]\n"
}

var mountPoint = regexp.MustCompile(`:/mnt/([a-z0-9-]+)`)

// volumesIn reads a unit's volumes without the product's help.
func volumesIn(file string) (volumes []string) {
	for _, match := range mountPoint.FindAllStringSubmatch(file, -1) {
		volumes = append(volumes, match[1])
	}
	return volumes
}

// sourceOf is the text that an operator has submitted for a file that systemd has.
func sourceOf(file string) string {
	if source, rendered := container.Source([]byte(file)); rendered {
		return string(source)
	}
	return file
}

// usedVolumes are those of a group's units, as the registry has them.
func (w *world) usedVolumes(l *ledger) (volumes []string) {
	for u := range l.files() {
		volumes = append(volumes, volumesIn(string(w.latest[registry.FileKey(unit.Hash(w.unitNow(u).File))].Value))...)
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}

// submitCompanions submits those of a group that the registry lacks.
func (w *world) submitCompanions(l *ledger) {
	for _, u := range slices.Sorted(maps.Keys(l.files())) {
		if text := l.files()[u]; isCompanion(u) && w.unitNow(u).File == "" {
			w.order(submit, u, func(next *registry.Unit, _ string) string {
				next.Target = registry.Target_INACTIVE
				return text
			})
		}
	}
}

// submitGroup starts those of a group's units that are new.
func (w *world) submitGroup(l *ledger) {
	w.submitCompanions(l)
	for _, u := range slices.Backward(slices.Sorted(maps.Keys(l.files()))) { // the main unit first
		if !isCompanion(u) && !slices.Contains(w.names, u) {
			w.names = append(w.names, u)
			w.submit(u)
		}
	}
}

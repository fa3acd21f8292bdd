package unit

import (
	"slices"
	"strings"
)

// Quadlet is a kind of podman's Quadlet files: NAME.volume has a section [Volume], and
// makes NAME-volume.service. Package container decides what those do.
type Quadlet struct {
	Section string // without brackets
	Ending  string // of the unit's name
}

// Quadlets are all kinds, that of a container first. See podman-systemd.unit(5).
var Quadlets = [...]Quadlet{
	{"Container", ""}, {"Volume", "-volume"}, {"Network", "-network"}, {"Pod", "-pod"}, {"Image", "-image"}, {"Build", "-build"}, {"Kube", ""},
}

// Suffix ends the names of such files.
func (q Quadlet) Suffix() string { return "." + strings.ToLower(q.Section) }

// Service is the unit that a file makes; false when the file is of another kind. There
// may be specifiers in the name. Of a template the prefix tells the kind, so that its
// instances have it: data@1.volume makes data-volume@1.service.
func (q Quadlet) Service(file string) (service string, ok bool) {
	stem, ok := strings.CutSuffix(file, q.Suffix())
	if !ok || stem == "" {
		return "", false
	}
	prefix, instance, template := strings.Cut(stem, "@")
	stem = prefix + q.Ending
	if template {
		stem += "@" + instance
	}
	return stem + ".service", true
}

// LikelyFile is the file that a unit probably comes from: shop.network for shop-network.service,
// and likewise for volumes, pods and images. For other units it is their name.
func (n Name) LikelyFile() string {
	for _, q := range Quadlets {
		stem, ok := strings.CutSuffix(n.Prefix(), q.Ending)
		if !ok || q.Ending == "" || q.Section == "Build" {
			continue
		}
		file := stem + strings.TrimSuffix(string(n)[len(n.Prefix()):], ".service") + q.Suffix()
		if service, _ := q.Service(file); service == string(n) {
			return file
		}
	}
	return string(n)
}

// serviceOfQuadlet is what a Quadlet file makes, whatever its kind.
func serviceOfQuadlet(file string) (service string, ok bool) {
	for _, q := range Quadlets {
		if service, ok = q.Service(file); ok {
			break
		}
	}
	return service, ok
}

func isQuadletSection(section string) bool {
	return slices.ContainsFunc(Quadlets[:], func(q Quadlet) bool { return q.Section == section })
}

// isQuadlet says whether a file is one that package container makes a unit of.
func isQuadlet(f *File) bool { return slices.ContainsFunc(f.Sections(), isQuadletSection) }

// fromQuadlet says whether a file is a Quadlet file, or the unit that one has become.
func fromQuadlet(f *File) bool {
	return slices.ContainsFunc(f.headers, func(h header) bool { return isQuadletSection(strings.TrimPrefix(h.name, "X-")) })
}

// NamesUnits says whether a key of [Unit] takes a list of units, as After= and OnFailure= do.
func NamesUnits(key string) bool { return isDependency(key) && !strings.HasSuffix(key, "MountsFor") }

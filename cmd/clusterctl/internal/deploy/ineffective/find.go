package ineffective

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Known is what the lines of a file can refer to.
type Known struct {
	Units []unit.Name // those of the command, and those of the cluster that may be meant
	// HasCluster says that the cluster has answered, so that a unit which is not among Units does not exist.
	HasCluster bool
	Keys       []string // of the machines' metadata; nil: not known
	// Paths are the files on this computer that arguments of commands name.
	Paths map[string]bool
}

// file is a unit file that is being checked.
type file struct {
	deploy.File
	parsed  *unit.File
	options unit.Options
}

// parse returns false for a file with errors, which the checks of unit files report, and for the unit
// of a compose service, whose lines the user has not written.
func parse(f deploy.File) (file, bool) {
	parsed, err := unit.Parse(string(f.Name), f.Bytes)
	if err != nil || composed.Read(f.Name, parsed).Exists() {
		return file{}, false
	}
	options, err := parsed.Options(f.Name)
	return file{File: f, parsed: parsed, options: options}, err == nil
}

// Find returns the warnings about one file, each with its position.
func Find(given deploy.File, known Known) []string {
	f, ok := parse(given)
	if !ok {
		return nil
	}
	return slices.Concat(f.lostDependencies(known), f.lostConflicts(known), f.unknownKeys(known),
		f.shellSyntax(), f.localArguments(known))
}

// machineUnits are the units of machines that files often name.
var machineUnits = []unit.Name{
	"network.target", "network-online.target", "multi-user.target", "time-sync.target", "local-fs.target",
	"remote-fs.target", "nss-lookup.target", "docker.service",
}

// dependencies are those that have no effect if their unit does not exist.
func (f file) dependencies() []unit.Dependency {
	all := slices.DeleteFunc(f.parsed.Dependencies(f.Name), func(d unit.Dependency) bool {
		return !slices.Contains([]string{"After", "Before", "Wants", "Conflicts"}, string(d.Kind))
	})
	for _, name := range f.options.After {
		all = append(all, unit.Dependency{Kind: "After", Unit: unit.Name(name), Line: f.lineOf("After", name)})
	}
	return all
}

// lostDependencies warns only of a name that is close to a known one: any other may be a machine's own unit.
func (f file) lostDependencies(known Known) (warnings []string) {
	for _, d := range f.dependencies() {
		if slices.Contains(known.Units, d.Unit) {
			continue
		}
		at := f.Position(d.Line)
		template, isInstance := d.Unit.Template()
		instance, _ := d.Unit.Instance()
		hasTemplate := isInstance && slices.Contains(known.Units, template)
		meant := f.closeTo(string(d.Unit), slices.Concat(known.Units, machineUnits))
		switch {
		case hasTemplate && d.Kind == "After" && instance == f.Name.Prefix():
			const format = "%s: After=%s means %s, which doesn't exist; name each instance to wait for"
			warnings = append(warnings, fmt.Sprintf(format, at, template, d.Unit))
		case !hasTemplate && meant != "":
			warnings = append(warnings, fmt.Sprintf("%s: %s=%s names no known unit; did you mean %s?", at, d.Kind, d.Unit, meant))
		}
	}
	return warnings
}

// closeTo returns the unit whose name differs from a word by one slip of the hand. db1 and db2 are no slip.
func (f file) closeTo(word string, units []unit.Name) unit.Name {
	for _, name := range units {
		isOther := name != f.Name && withoutDigits(string(name)) != withoutDigits(word)
		if isOther && suggest.IsTypo(word, string(name)) {
			return name
		}
	}
	return ""
}

func withoutDigits(word string) string {
	return strings.Join(strings.FieldsFunc(word, func(c rune) bool { return '0' <= c && c <= '9' }), "")
}

// lostConflicts warns of each pattern in Conflicts= of [X-Cluster] that keeps the unit apart from none.
func (f file) lostConflicts(known Known) (warnings []string) {
	for _, pattern := range f.unmatchedConflicts(known.Units) {
		text := fmt.Sprintf("%s: Conflicts=%s matches no unit", f.Position(f.lineOf("Conflicts", pattern)), pattern)
		if meant := f.closePattern(pattern, known.Units); meant != "" {
			warnings = append(warnings, text+"; did you mean "+meant+"?")
		} else if known.HasCluster {
			warnings = append(warnings, text+", so it has no effect until one does; check its spelling")
		}
	}
	return warnings
}

func (f file) unmatchedConflicts(units []unit.Name) []string {
	return slices.DeleteFunc(slices.Clone(f.options.Conflicts), func(pattern string) bool {
		return slices.ContainsFunc(units, func(name unit.Name) bool { return matches(pattern, name) })
	})
}

// matches takes a template to stand for any of its instances.
func matches(pattern string, name unit.Name) bool {
	if before, _, ofInstances := strings.Cut(pattern, "@"); ofInstances && name.IsTemplate() {
		hasPrefix, _ := path.Match(before, name.Prefix()) // the pattern was checked
		hasType := strings.HasSuffix(pattern, "."+name.Type()) || strings.HasSuffix(pattern, "*")
		return hasPrefix && hasType
	}
	isMatch, _ := path.Match(pattern, string(name))
	return isMatch
}

// closePattern returns a name or pattern that would match a unit, and is one slip of the hand away.
func (f file) closePattern(pattern string, units []unit.Name) string {
	if name := f.closeTo(pattern, units); name != "" {
		return string(name)
	}
	for _, name := range units {
		for _, end := range []string{"@*." + name.Type(), "@*", "*." + name.Type(), "*"} {
			meant := name.Prefix() + end
			if suggest.IsTypo(pattern, meant) && matches(meant, name) {
				return meant
			}
		}
	}
	return ""
}

// unknownKeys warns of the metadata keys that no machine has. MachineMetadata= needs no warning: its
// unit is not placed, and that is reported.
func (f file) unknownKeys(known Known) (warnings []string) {
	check := func(setting, key string) {
		if known.Keys == nil || slices.Contains(known.Keys, key) {
			return
		}
		fix := fmt.Sprintf("to set it: clusterctl machine set MACHINE %s=VALUE", key)
		if meant := suggest.Word(key, slices.Values(known.Keys)); meant != "" {
			fix = "did you mean " + meant + "?"
		}
		const format = "%s: %s= has no effect, since no machine has the metadata key %s; %s"
		warnings = append(warnings, fmt.Sprintf(format, f.Position(f.lineOf(setting, key)), setting, key, fix))
	}
	for _, key := range f.options.Spread {
		check("Spread", key)
	}
	for _, wish := range f.options.Prefer {
		check("Prefer", wish.Key)
	}
	return warnings
}

// lineOf returns the line of a setting of [X-Cluster] that has a word. A word that came from a
// specifier, or got its suffix by default, gets the setting's first line.
func (f file) lineOf(setting, word string) int {
	values := slices.Concat(f.parsed.Values("X-Cluster", setting), f.parsed.Values("X-Fleet", setting))
	if len(values) == 0 {
		return 0
	}
	i := slices.IndexFunc(values, func(v unit.Value) bool { return strings.Contains(v.Text, word) })
	return values[max(i, 0)].Line
}

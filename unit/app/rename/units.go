package rename

import (
	"path"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// family is a unit's name without its instance.
func family(name unit.Name) unit.Name {
	if template, ok := name.Template(); ok {
		return template
	}
	return name
}

// owns says whether the directory has a unit or a Quadlet file of that name, or its template.
func (d *directory) owns(word string) bool {
	for _, q := range unit.Quadlets {
		if service, ok := q.Service(word); ok {
			word = service
			break
		}
	}
	return d.units[family(unit.Name(word))]
}

// fixedUnit is fixed for the name of a unit. Specifiers in the instance stay, so that
// notify@%n.service is told the name that its unit really has.
func (r *renamer) fixedUnit(word string) string {
	prefix, instance, templated := strings.Cut(word, "@")
	if word = r.fixed(prefix); templated {
		word += "@" + instance
	}
	return word
}

// reference renames a unit of the directory. Other units keep their names.
func (r *renamer) reference(word string) string {
	word = r.fixedUnit(word)
	prefix, _, _ := strings.Cut(word, "@")
	switch {
	case r.owns(word):
		return scope.Name(r.set, word)
	case strings.HasSuffix(word, ".device") || strings.HasSuffix(word, ".mount"):
	case strings.Contains(prefix, "%"):
		if known, err := r.name.Expand(word); err == nil && !strings.Contains(string(r.name), "@") {
			if r.owns(known) {
				return scope.Name(r.set, known)
			}
			return known
		}
		r.fail(word+" depends on the instance or the machine, so --as can't tell whether it is a unit of this directory", "write the unit's name up to the @ without specifiers")
	}
	return word
}

// service is reference where a name without a suffix is that of a service.
func (r *renamer) service(word string) string {
	if fixed := r.fixedUnit(word); r.owns(fixed + ".service") {
		return scope.Name(r.set, fixed)
	}
	return r.reference(word)
}

// pattern renames a unit's name, or a pattern that matches a unit of the directory.
func (r *renamer) pattern(word string) string {
	if !strings.ContainsAny(word, "*?[") {
		return r.service(word)
	}
	word = r.fixedUnit(word)
	if strings.HasPrefix(word, "*") && strings.HasSuffix(r.Key, "Conflicts") {
		return word // it matches the new names, too, and the user wants no unit of any set beside this one
	}
	prefix, _, templated := strings.Cut(word, "@")
	for name := range r.units {
		whole, _ := path.Match(word, string(name))
		if first, _ := path.Match(prefix, name.Prefix()); whole || first && templated && name.IsTemplate() {
			return scope.Name(r.set, word)
		}
	}
	return word
}

// clusterSetting renames a setting of [X-Cluster].
func (r *renamer) clusterSetting() string {
	switch r.Key {
	case "MachineOf", "X-ConditionMachineOf", "After", "Conflicts", "X-Conflicts", "Replaces":
		return eachField(r.Value, r.pattern)
	case "Network":
		return eachField(r.Value, func(file string) string { return r.use(aNetwork, file) })
	case "Name":
		return eachField(r.Value, func(short string) string {
			r.hosts[r.fixed(short)] = true
			name := scope.Name(r.set, r.fixed(short))
			if len(name) > labelMax {
				r.fail(tooLong("the name", name, labelMax), shorter)
			}
			return name
		})
	case "RouteCertificate", "AddressSecret":
		return eachField(r.Value, r.secretName)
	case unit.ExternalVolumeKey:
		return eachField(r.Value, r.noteExternal)
	case "Route":
		return r.route()
	case "Address": // the world knows the unit by it, so it stays
		return r.fixed(r.Value)
	case scope.KeyName:
		r.fail("the unit is already renamed", "apply the original files, which don't have this line")
	}
	return r.Value
}

// routePassword matches the option password=, whose word or value may be quoted.
var routePassword = lazy.Regexp(`(\s["']?password=["']?)([^\s"']+)`)

// route renames the secret of password=. Host names stay, also those in redirect= and auth=,
// because the world knows them.
func (r *renamer) route() string {
	return routePassword().ReplaceAllStringFunc(r.routeVolumes(), func(option string) string {
		parts := routePassword().FindStringSubmatch(option)
		return parts[1] + r.secretName(parts[2])
	})
}

// routeVolumeList matches the options of a route that list volumes.
var routeVolumeList = lazy.Regexp(`(\s["']?confirm-(?:except|with)=["']?)([^\s"']+)`)

// routeVolumes renames the directory's own volumes in those lists. Others belong to other sets.
func (r *renamer) routeVolumes() string {
	return routeVolumeList().ReplaceAllStringFunc(r.fixed(r.Value), func(option string) string {
		parts := routeVolumeList().FindStringSubmatch(option)
		names := strings.Split(parts[2], ",")
		for i, name := range names {
			if name != "*" && (r.makes(aVolume, name) || r.makesVolumeLike(name)) {
				names[i] = scope.Object(r.set, name)
			}
		}
		return parts[1] + strings.Join(names, ",")
	})
}

func (r *renamer) makesVolumeLike(pattern string) bool {
	for o := range r.made {
		if matches, _ := path.Match(pattern, o.name); matches && o.kind == aVolume {
			return true
		}
	}
	return false
}

// systemdSetting renames a setting of one of systemd's own sections.
func (r *renamer) systemdSetting() string {
	tree, _ := unit.ManagedTree(r.Key)
	switch key := r.Key; {
	case r.Section == "Unit" && unit.NamesUnits(key):
		return eachField(r.Value, r.reference)
	case strings.HasPrefix(key, "Exec") && key != "ExecSearchPath" && key != "ExecPaths":
		return r.commands()
	case tree != "":
		return eachField(r.Value, r.managedDirectory)
	}
	switch r.Key {
	case "Unit", "Service", "Sockets", "Slice", "WantedBy", "RequiredBy", "UpheldBy", "Also":
		return eachField(r.Value, r.reference)
	case "Alias":
		return eachField(r.Value, func(alias string) string { return scope.Name(r.set, r.fixedUnit(alias)) })
	case "LoadCredential", "LoadCredentialEncrypted":
		return r.loadCredential()
	case "SetCredential", "SetCredentialEncrypted":
		if id, value, ok := strings.Cut(r.Value, ":"); ok && r.secrets[r.fixed(id)] {
			return r.secretName(id) + ":" + value // the default of a container's secret
		}
	case "EnvironmentFile":
		file := strings.TrimPrefix(r.Value, "-")
		return r.Value[:len(r.Value)-len(file)] + r.beside(file)
	case "WorkingDirectory":
		if strings.HasPrefix(strings.TrimPrefix(r.Value, "-"), "./") {
			return r.fixed(r.Value)
		}
		return r.paths(r.Value)
	case "BindPaths", "BindReadOnlyPaths":
		return eachField(r.Value, r.bind)
	case "ImportCredential":
		r.fail("it takes the machine's credentials by their names, which --as can't rename", "write LoadCredential=NAME for each")
	case "BusName":
		r.fail("a machine has each D-Bus name once, and --as can't rename it", "apply this unit as an application of its own, without --as")
	case "Description":
	default:
		return r.paths(r.Value)
	}
	return r.Value
}

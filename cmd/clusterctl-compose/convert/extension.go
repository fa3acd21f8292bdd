package convert

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	unitoption "github.com/clusterd/clusterd/unit/option"
)

const extension = "x-cluster"

// pathKeys are the keys of x-cluster that [X-Cluster] does not have.
var pathKeys = map[string]paths.Kind{"Volumes": paths.Volume, "Files": paths.Files}

// serviceKeys are the keys of x-cluster that a volume may not have.
var serviceKeys = []string{"Instances", "Global", "Quorum", scheduleKey, publishKey}

// isOnlyForUnits says that the conversion writes a key of [X-Cluster] itself, so x-cluster may not have it.
func isOnlyForUnits(key string) bool { return key == scope.KeyName || key == unit.ExternalVolumeKey }

// extensionKeys describes the keys of x-cluster. The schema for editors is made from them.
func extensionKeys() []unitoption.Spec {
	return append([]unitoption.Spec{
		{Name: "Volumes", Example: "./data", Help: "Paths beside the compose file that become volumes."},
		{Name: "Files", Example: "./conf", Help: "Paths beside the compose file that travel with the units, read-only."},
		{Name: scheduleKey, Example: "daily", Help: "Runs the service as a job at these times, in systemd's syntax."},
		{Name: publishKey, Example: "true", Help: "Whether the routes in the service's labels are published."},
	}, unit.OptionKeys()...)
}

// extensionOf returns the lines of the x-cluster below a key, whose values are scalars or lists of them.
func (p *project) extensionOf(extensions types.Extensions, key ...string) (lines []line) {
	given, ok := extensions[extension].(map[string]any)
	if key = append(key, extension); !ok && extensions[extension] != nil {
		p.fail(p.At(key...), "it is not a mapping", "write for example {Copies: 2}")
	}
	for _, other := range slices.Sorted(maps.Keys(extensions)) {
		if other != extension && suggest.Word(other, slices.Values([]string{extension})) != "" {
			p.noteUnread(p.At(slices.Concat(key[:len(key)-1], []string{other})...), "did you mean "+extension+"?")
		}
	}
	var names []string
	for _, spec := range extensionKeys() {
		names = append(names, spec.Name)
	}
	for _, written := range slices.Sorted(maps.Keys(given)) {
		at := p.At(append(key, written)...)
		i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, strings.ReplaceAll(written, "_", "")) })
		if i < 0 || isOnlyForUnits(names[i]) {
			fix := "see clusterctl help cluster-keys"
			if best := suggest.Word(written, slices.Values(names)); best != "" && i < 0 {
				fix = "did you mean " + best + "?"
			}
			p.fail(at, "x-cluster has no such key", fix)
			continue
		}
		values, isList := given[written].([]any)
		if !isList {
			values = []any{given[written]}
		}
		for _, value := range values {
			text := ""
			switch value.(type) {
			case nil:
			case map[string]any, []any:
				text = "\n"
			default:
				text = strings.TrimSpace(fmt.Sprint(value))
			}
			if strings.ContainsAny(text, "\r\n\x00") || strings.HasSuffix(text, `\`) {
				p.fail(at, "a value is not a text of one line", "write it as in [X-Cluster], or a list of such values")
				continue
			}
			lines = append(lines, line{container.Assignment{Section: cluster, Key: names[i], Value: text}, at})
		}
	}
	return lines
}

// clusterSettings is the x-cluster of a service, merged with those of the volumes that it mounts.
type clusterSettings struct {
	p           *project
	serviceName string

	lines      []line            // own and inherited, merged
	own        []line            // the service's; set with the first inherited
	inherited  map[string][]line // by volume
	mountOrder []string          // the keys of inherited
}

func (s *service) readExtension() {
	s.xCluster.lines = s.p.extensionOf(s.Extensions, "services", s.Name)
}

// has says whether x-cluster has a key.
func (x *clusterSettings) has(key string) bool { return hasKey(x.lines, key) }

// value returns the last value of a key.
func (x *clusterSettings) value(key string) (last string) {
	for _, l := range x.lines {
		if l.Key == key {
			last = l.Value
		}
	}
	return last
}

// hasDataPolicy says that x-cluster has Data for all the service's volumes, and not just for some paths.
func (x *clusterSettings) hasDataPolicy() bool {
	return slices.ContainsFunc(x.lines, func(l line) bool { return l.Key == "Data" && !strings.Contains(l.Value, "/") })
}

// isFreshPath says that Data: fresh in x-cluster names a path of the machine, or one above it.
func (s *service) isFreshPath(source string) bool {
	text := "[" + cluster + "]\n"
	for _, l := range s.xCluster.lines {
		if l.Key == "Data" && strings.Contains(l.Value, "/") {
			text += "Data=" + l.Value + "\n"
		}
	}
	name := unit.Name(s.stem + ".service")
	f, err := unit.Parse(string(name), []byte(text))
	if err != nil {
		return false
	}
	options, _ := f.Options(name) // the check of the unit reports a wrong value
	return options.IsFresh(source)
}

// forcePaths notes what x-cluster says about paths beside the file.
func (x *clusterSettings) forcePaths(project paths.Project) {
	for _, l := range x.lines {
		switch kind, name := pathKeys[l.Key], path.Clean(l.Value); {
		case kind == "":
		case project.Uses[name] == nil:
			x.p.fail(l.place, "no service mounts "+l.Value+" from beside the compose file", "write the path as it stands in volumes, such as ./data")
		case cmp.Or(project.Forced[name], kind) != kind:
			x.p.fail(l.place, l.Value+" is in both Volumes and Files", "keep one of them")
		default:
			project.Forced[name] = kind
		}
	}
}

// applyExtension puts the keys of x-cluster in the place of those that the service has got otherwise.
func (s *service) applyExtension() {
	s.xCluster.checkInherited()
	for _, l := range s.xCluster.lines {
		addsUp := l.Key == "MachineMetadata" && l.Value != "" || l.Key == "Route" && !s.xCluster.hasOwnSites()
		if !addsUp {
			s.drop(cluster, l.Key)
		}
	}
	for _, l := range s.xCluster.lines {
		if slices.Contains([]string{"MachineOf", "After", "Conflicts", "Replaces"}, l.Key) {
			l.Value = s.p.unitsOf(l.Value)
		}
		if l.Key == "Route" {
			l.Value = s.p.withProjectVolumes(s.p.withProjectPassword(l.Value))
		}
		if pathKeys[l.Key] == "" && l.Value != "" {
			s.lines = append(s.lines, l)
		}
	}
}

// unitsOf replaces the names of services in a list by those of their units.
func (p *project) unitsOf(list string) string {
	var units []string
	for word := range strings.FieldsSeq(list) {
		if s := p.service(strings.TrimSuffix(word, ".service")); s != nil {
			word = strings.Join(s.names(), ".service ") + ".service"
		}
		units = append(units, word)
	}
	return strings.Join(units, " ")
}

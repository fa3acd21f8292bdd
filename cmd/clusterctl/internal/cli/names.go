package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// IsGlob says whether a unit argument is a pattern.
func IsGlob(arg string) bool { return strings.ContainsAny(arg, `*?[`) }

// QuoteGlob turns a name into a pattern that matches only that name: both may
// contain a backslash.
func QuoteGlob(n unit.Name) string { return strings.ReplaceAll(string(n), `\`, `\\`) }

// NameGlobs turns arguments, names or patterns, into patterns for the API.
func NameGlobs(args []string) ([]string, error) {
	var globs []string
	for _, arg := range args {
		if !IsGlob(arg) {
			name, err := ParseName(arg)
			if err != nil {
				return nil, err
			}
			globs = append(globs, QuoteGlob(name))
			continue
		}
		if _, err := path.Match(arg, ""); err != nil {
			return nil, UsageError("pattern %s: a bracket is not closed; write it as in 'web@[1-3].service'", arg)
		}
		globs = append(globs, arg, arg+".service")
	}
	return globs, nil
}

// ParseName reads the name of a unit, or of the Quadlet file that makes it.
func ParseName(arg string) (unit.Name, error) {
	name, err := unitdir.UnitOf(arg)
	if err != nil {
		return "", UsageError("%v", err)
	}
	return name, nil
}

// lookupBytes is how much one request asks for: the names are in its URL.
const lookupBytes = 16 << 10

// Lookup asks for units by name; those nobody knows are left out.
func Lookup(ctx context.Context, client *api.Client, names []unit.Name) (map[unit.Name]api.Unit, error) {
	found := map[unit.Name]api.Unit{}
	names, err := lookUpInstances(ctx, client, names, found)
	if err != nil {
		return nil, err
	}
	for len(names) > 0 {
		var globs []string
		size := 0
		for len(names) > 0 && size < lookupBytes {
			globs = append(globs, QuoteGlob(names[0]))
			size += len("&name=") + len(url.QueryEscape(globs[len(globs)-1]))
			names = names[1:]
		}
		list, err := client.Units(ctx, globs...)
		if err != nil {
			return nil, err
		}
		for _, u := range list.Units {
			found[u.Name] = u
		}
	}
	return found, nil
}

// instancesByName is how many instances of one template Lookup asks for by name. Each request
// has the cluster go through all of its units, so for more a single pattern is faster.
const instancesByName = 5000

// lookUpInstances adds to found the instances of templates that have very many among the names,
// and returns the other names.
func lookUpInstances(ctx context.Context, client *api.Client, names []unit.Name, found map[unit.Name]api.Unit) (rest []unit.Name, err error) {
	if len(names) <= instancesByName {
		return names, nil
	}
	byTemplate := map[unit.Name][]unit.Name{}
	for _, name := range names {
		template, _ := name.Template()
		byTemplate[template] = append(byTemplate[template], name)
	}
	for template, instances := range byTemplate {
		if !template.IsTemplate() || len(instances) <= instancesByName {
			rest = append(rest, instances...)
			continue
		}
		list, err := client.Units(ctx, QuoteGlob(template.InstanceOf("?*")))
		if err != nil {
			return nil, err
		}
		for _, name := range instances { // the list is sorted
			if i, ok := slices.BinarySearchFunc(list.Units, name, func(u api.Unit, name unit.Name) int { return cmp.Compare(u.Name, name) }); ok {
				found[name] = list.Units[i]
			}
		}
	}
	return rest, nil
}

// ResolveUnits returns the units that arguments mean, in their order and each once. A
// name nobody knows, and a pattern that nothing matches, is an error: then none
// is returned. Templates, which run nowhere, match patterns only for verbs that
// work on files.
func ResolveUnits(ctx context.Context, client *api.Client, verb string, args []string) ([]api.Unit, error) {
	args, err := UnitsOfPaths(verb, args)
	if err != nil {
		return nil, err
	}
	var names []unit.Name
	var patterns []string
	for _, arg := range args {
		if IsGlob(arg) {
			patterns = append(patterns, arg)
			continue
		}
		name, err := ParseName(arg)
		if err != nil {
			return nil, UsageError("%s: %v", verb, err)
		}
		names = append(names, name)
	}
	found, err := Lookup(ctx, client, names)
	if err != nil {
		return nil, Failure(api.ExitCode(err), "%s: %v", verb, err)
	}
	matches := map[string][]api.Unit{}
	for _, pattern := range patterns {
		globs, err := NameGlobs([]string{pattern})
		if err != nil {
			return nil, UsageError("%s: %v", verb, err)
		}
		list, err := client.Units(ctx, globs...)
		if err != nil {
			return nil, Failure(api.ExitCode(err), "%s: %v", verb, err)
		}
		if verb != "cat" && verb != "destroy" && verb != "submit" {
			list.Units = slices.DeleteFunc(list.Units, func(u api.Unit) bool { return u.Name.IsTemplate() })
		}
		if len(list.Units) == 0 {
			return nil, api.NoSuchUnit.Errorf("%s: no unit matches %s; see clusterctl list-unit-files", verb, pattern)
		}
		matches[pattern] = list.Units
	}
	units, unknown := inOrder(args, found, matches)
	if len(unknown) == 0 {
		return units, nil
	}
	lines := make([]string, len(unknown))
	for i, name := range unknown {
		lines[i] = NotInRegistry(verb, name)
		if fix := SuggestFix(ctx, client, verb, name); fix != "" {
			lines[i] = fmt.Sprintf("%s %s: not in the cluster store; %s", verb, name, fix)
		}
	}
	return nil, api.NoSuchUnit.Errorf("%s", strings.Join(lines, "\n"))
}

// SuggestUnit is a unit of the cluster whose name was most likely meant; empty when there is none.
// A typo in the first letters isn't found: a large cluster has too many names to ask for all.
func SuggestUnit(ctx context.Context, client *api.Client, name unit.Name) string {
	const sure = 2
	if len(name) <= sure || strings.ContainsRune(string(name[:sure]), '\\') {
		return ""
	}
	list, err := client.Units(ctx, string(name[:sure])+"*")
	if err != nil {
		return ""
	}
	of, instance := name.Template()
	return suggest.Word(string(name), func(yield func(string) bool) {
		for _, u := range list.Units {
			template, _ := u.Name.Template()
			another := instance && template == of // web@4 isn't a typo of web@3
			if !another && !yield(string(u.Name)) {
				return
			}
		}
	})
}

// inOrder returns the units that arguments mean, and the names that no unit has.
func inOrder(args []string, found map[unit.Name]api.Unit, matches map[string][]api.Unit) (units []api.Unit, unknown []unit.Name) {
	for _, arg := range args {
		if IsGlob(arg) {
			units = append(units, matches[arg]...)
			continue
		}
		name, _ := ParseName(arg)
		if u, ok := found[name]; ok {
			units = append(units, u)
		} else {
			unknown = append(unknown, name)
		}
	}
	return Unique(units, func(u api.Unit) unit.Name { return u.Name }), unknown
}

// Unique removes the items whose key an earlier item has, in place.
func Unique[T any, K comparable](items []T, key func(T) K) []T {
	seen := map[K]bool{}
	return slices.DeleteFunc(items, func(item T) bool {
		k := key(item)
		repeated := seen[k]
		seen[k] = true
		return repeated
	})
}

// NotInRegistry says what to do about a unit that nobody knows: submit it, for verbs that
// would run it.
func NotInRegistry(verb string, name unit.Name) string {
	text := fmt.Sprintf("%s %s: not in the cluster store; ", verb, name)
	switch verb {
	case "start", "load", "restart", "scale", "move":
		return text + "submit it first: clusterctl submit " + string(name)
	}
	return text + "clusterctl list-unit-files lists all units"
}

// UnitsOfPaths replaces paths of unit files, and of directories with unit files, by
// the names of the units.
func UnitsOfPaths(verb string, args []string) ([]string, error) {
	var all []string
	for _, arg := range args {
		files := []string{arg}
		info, err := os.Stat(arg)
		isDirectory := err == nil && info.IsDir()
		switch {
		case !strings.Contains(arg, "/"), !isDirectory && !unitdir.IsUnitFile(filepath.Base(arg)):
			all = append(all, arg) // a name, good or bad
			continue
		case isDirectory:
			listing, err := unitdir.List([]string{arg}, false, nil)
			if err != nil {
				return nil, UsageError("%s %v", verb, err)
			}
			files = listing.Files[arg]
		}
		for _, file := range files {
			name, err := unitdir.UnitOf(filepath.Base(file))
			if err != nil {
				return nil, UsageError("%s %s: %v", verb, arg, err)
			}
			if len(files) == 1 || !name.IsTemplate() || verb == "destroy" || verb == "cat" { // these are about files
				all = append(all, string(name))
			}
		}
	}
	return all, nil
}

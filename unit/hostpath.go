package unit

import (
	"os"
	"path"
	"strings"
)

// systemHome is what %h stands for in the units of the system's manager, whatever their User= is.
const systemHome = "/root"

// HostPaths reads the paths of the machine that a service's settings name, such as BindPaths=.
type HostPaths struct{ file *File }

// HostPathsOf returns the paths of the machine in a service's file.
func HostPathsOf(f *File) HostPaths { return HostPaths{file: f} }

// clean returns the clean form of a path of the machine, without the specifiers of the system's trees,
// and without the variables that Environment= decides.
func (h HostPaths) clean(p string) string {
	if strings.Contains(p, "$") {
		p = os.Expand(p, func(name string) string { return serviceVariable(h.file, name) })
	}
	if p == "%h" || strings.HasPrefix(p, "%h/") {
		p = systemHome + p[len("%h"):]
	}
	for _, tree := range managedTrees {
		if below, ok := strings.CutPrefix(p, tree.specifier); ok {
			p = tree.path + below
		}
	}
	return path.Clean(p)
}

// serviceVariable returns the value of a service's variable, or a reference to it. An environment file
// could replace the value that Environment= gives it.
func serviceVariable(f *File, name string) string {
	value := "${" + name + "}"
	if name == "$" {
		return name
	}
	if len(f.Values("Service", "EnvironmentFile")) > 0 {
		return value
	}
	for _, v := range f.Values("Service", "Environment") {
		words, _ := splitWords(v.Text, false) // Check reports what is wrong
		for _, w := range words {
			if text, isSet := strings.CutPrefix(w.text, name+"="); isSet {
				value = text
			}
		}
	}
	return value
}

// IsUnresolved reports whether one of [File.Directories] has a variable. Nobody can look at such a
// directory, so it counts as having data.
func IsUnresolved(dir string) bool { return strings.Contains(dir, "${") }

// list returns the paths of a setting such as BindPaths=, without their prefixes and options.
func (h HostPaths) list(key string) (paths []string) {
	for _, v := range h.file.Values("Service", key) {
		paths = append(paths, pathsIn(v.Text)...)
	}
	return paths
}

// pathsIn is [HostPaths.list] for one value.
func pathsIn(value string) (paths []string) {
	_, words, err := SplitCommand("list " + value) // they are quoted like the arguments of a command
	if err != nil {
		return nil
	}
	for _, word := range words[1:] {
		p, _, _ := strings.Cut(strings.TrimLeft(word, "-+"), ":")
		paths = append(paths, p)
	}
	return paths
}

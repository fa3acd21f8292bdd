package unit

import (
	"os"
	"path"
	"strings"
)

// systemHome is what %h stands for in the units of the system's manager, whatever their User= is.
const systemHome = "/root"

// hostPath returns the clean form of a path of the machine, without the specifiers of the system's trees,
// and without the variables that Environment= decides.
func (f *File) hostPath(p string) string {
	if strings.Contains(p, "$") {
		p = os.Expand(p, f.variable)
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

// variable returns the value of a service's variable, or a reference to it. An environment file could
// replace the value that Environment= gives it.
func (f *File) variable(name string) string {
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

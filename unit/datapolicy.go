package unit

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// The policies of Data=. Without paths, one is about all the unit's data.
const (
	dataKept   = "kept"
	dataFresh  = "fresh"
	dataShared = "shared"
)

// data reads Data=: a policy, and perhaps the paths of the machine that it is about.
func (r *optionReader) data(words []string, a assignment) {
	if len(words) == 0 { // their specifiers were refused
		return
	}
	policy := words[0]
	paths := words[1:]
	switch {
	case policy != dataKept && policy != dataFresh && policy != dataShared:
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a data policy", a.key, excerpt(policy)), "write kept: it stays with its volumes; or fresh: it may start elsewhere with empty ones")
	case policy == dataKept && len(paths) > 0:
		r.fail(a.Line, a.key+"=kept takes no paths", "name the others instead, as in Data=fresh /srv/cache")
	case policy == dataShared && len(paths) == 0:
		r.fail(a.Line, a.key+"=shared lacks its paths", "write it as in Data=shared /mnt/media")
	case len(paths) == 0:
		r.Fresh = policy == dataFresh
	}
	for _, p := range paths {
		switch err := checkHostPath(p); {
		case err != nil:
			r.fail(a.Line, fmt.Sprintf("%s=%s %s: %v", a.key, excerpt(policy), excerpt(p), err), "give a path of the machine, such as /srv/cache, or /var/lib/NAME for StateDirectory=NAME")
		case policy == dataFresh:
			r.freshPaths = append(r.freshPaths, path.Clean(p))
		}
	}
}

func (r *optionReader) resetData() {
	r.Fresh = false
	r.freshPaths = nil
}

// hasPolicy says whether Data= names a directory, or one above it, with a policy. The directory may have
// specifiers. It does not use [File.Options], which itself asks for the unit's directories.
func (s Storage) hasPolicy(dir, policy string) (has bool) {
	for _, a := range s.file.assignments {
		if a.key != "Data" || !isClusterSection(a.section) {
			continue
		}
		if a.Text == "" {
			has = false
		}
		words, _ := splitWords(a.Text, false) // Options reports that
		if len(words) < 2 || words[0].text != policy {
			continue
		}
		full, _ := s.name.Expand(dir) // if that fails, it is within no path
		for _, w := range words[1:] {
			tree, err := s.name.Expand(w.text)
			has = has || err == nil && isWithin(full, path.Clean(tree))
		}
	}
	return has
}

// namesFreshPaths says that a line decides which directories the unit's machine reports, or mounts from a volume.
func namesFreshPaths(a assignment) bool {
	return a.key == "Data" && strings.Contains(a.Text, "/") && !strings.HasPrefix(a.Text, dataShared)
}

// withoutFresh deletes the directories that Data=fresh names.
func (s Storage) withoutFresh(dirs []string) []string {
	return slices.DeleteFunc(dirs, func(dir string) bool { return s.hasPolicy(dir, dataFresh) })
}

// IsFresh says whether the unit can do without the data at a path of its machine.
func (o *Options) IsFresh(p string) bool {
	return o.Fresh || slices.ContainsFunc(o.freshPaths, func(tree string) bool { return isWithin(p, tree) })
}

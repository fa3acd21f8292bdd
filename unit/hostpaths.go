package unit

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterd/clusterd/unit/option"
)

// HostPaths are the paths of HostPath=.
func (o *Options) HostPaths() []string {
	if len(o.features) == 0 {
		return nil
	}
	paths, _ := OptionValue(o, hostPathKey())
	return paths
}

// StaysWith says whether the unit n stays on the machine where it has used a path, as it would with
// a named volume. Instances of a template, and units whose data may be elsewhere, don't.
func (o *Options) StaysWith(n Name, path string) bool {
	_, instance := n.Instance()
	mayBeElsewhere := instance || o.IsFresh(path) || o.Replication().Copies > 0
	return !mayBeElsewhere && HoldsData(path) && slices.Contains(o.HostPaths(), path)
}

// DataPaths are the paths of HostPath= that the unit n stays with.
func (o *Options) DataPaths(n Name) []string {
	return slices.DeleteFunc(slices.Clone(o.HostPaths()), func(path string) bool { return !o.StaysWith(n, path) })
}

// hostPathBytesMax is the length of the longest path. A path is part of a key in the registry.
const hostPathBytesMax = 1024

// hostPathKey declares HostPath=. Its value has clean paths, each once.
func hostPathKey() option.Key[[]string] {
	return option.New("HostPath", option.List, option.Restarts, "/srv/films",
		"Runs the unit on a machine that has these paths, and keeps it there: see [host directories](storage.md#host-directories).",
		func(all []string, w option.Word) ([]string, error) {
			if err := checkHostPath(w.Text); err != nil || slices.Contains(all, path.Clean(w.Text)) {
				return all, err
			}
			return append(all, path.Clean(w.Text)), nil
		})
}

// checkHostPath says why machines can't be asked for a path.
func checkHostPath(p string) error {
	switch {
	case !path.IsAbs(p):
		return errors.New("it is not an absolute path")
	case len(p) > hostPathBytesMax:
		return fmt.Errorf("it is longer than %d bytes", hostPathBytesMax)
	case !utf8.ValidString(p) || strings.ContainsFunc(p, unicode.IsControl):
		return errors.New("it has a control character, or is not UTF-8")
	}
	return nil
}

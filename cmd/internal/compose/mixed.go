package compose

import (
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/cmd/internal/unitdir"
)

// SplitUnits separates the unit files and their directories from a project that is named before them.
// Without such a project, all arguments are returned as the first result.
func SplitUnits(args []string) (project, units []string) {
	first := slices.IndexFunc(args, func(arg string) bool {
		if unitdir.IsDirectory(arg) {
			return len(args) > 1 && hasUnits(arg)
		}
		return unitdir.IsUnitFile(filepath.Base(arg))
	})
	if first < 1 {
		return args, nil
	}
	project, units = args[:first], args[first:]
	found, err := Find(project, true)
	// A shell's * may have put a unit's own YAML file first.
	if err != nil || len(found.Files) == 0 || len(unitdir.Unread(found.Files[:1], units)) == 0 {
		return args, nil
	}
	return project, units
}

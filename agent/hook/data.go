package hook

import (
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// MigrationMax is how long a living program with data may take to become ready. Many migrate their
// data before they listen, and a rollback would stop that half-way.
const MigrationMax = 10 * time.Minute

// Expand returns names from the unit's file, such as those of [unit.File.Volumes], without specifiers.
func (u Unit) Expand(written []string) (names []string) {
	for _, text := range written {
		name, _ := u.Name.Expand(text) // the file has tried that
		names = append(names, name)
	}
	return names
}

// MayHaveData says whether a unit has a volume or a writable directory. A pod and its containers
// always count: their volumes may be in each other's files.
func (u Unit) MayHaveData() bool {
	if u.File == nil {
		return false
	}
	sharesData := func(name unit.Name) bool { return unit.MakesVolume(name) || strings.HasSuffix(name.Prefix(), "-pod") }
	own := len(u.File.Volumes(u.Name))+len(u.File.Directories(u.Name)) > 0
	return own || sharesData(u.Name) || slices.ContainsFunc(u.File.Required(u.Name), sharesData)
}

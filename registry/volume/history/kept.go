package history

import (
	"path"
	"strings"
)

// Kept is the kind of a snapshot with a former primary's writes that the present primary never got.
// It is not a part of the volume's past, so it is neither replicated nor restored, and never expires.
const Kept Kind = "kept"

const keptPrefix = string(Kept) + "-"

// KeptName is the name of the kept snapshot at a path.
func KeptName(at string) string { return keptPrefix + path.Base(at) }

// IsKept says whether a name is that of a kept snapshot.
func IsKept(name string) bool {
	id, found := strings.CutPrefix(name, keptPrefix)
	return found && id != "" && id[0] != '.' && !strings.ContainsFunc(id, isUnsafe)
}

// Path is where a snapshot of any kind is, below its dataset's directory; false: that is no name.
func Path(name string) (string, bool) {
	if IsKept(name) {
		return "kept/" + strings.TrimPrefix(name, keptPrefix), true
	}
	_, ok := Parse(name)
	return "history/" + name, ok
}

func isUnsafe(c rune) bool { return c <= ' ' || c > '~' || c == '/' }

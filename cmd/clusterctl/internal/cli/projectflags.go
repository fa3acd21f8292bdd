package cli

import (
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// ProjectFlags are the flags that chose a compose project, quoted for a shell. Each ends with a space.
type ProjectFlags struct {
	Name   string // -p
	Others string
}

var composeHint = lazy.Regexp(`clusterctl compose (-p |[a-z])`)

// AddToHints puts the flags into each compose command that a message suggests. Without them, it
// would act on the project of the working directory.
func (f ProjectFlags) AddToHints(message string) string {
	if f == (ProjectFlags{}) {
		return message
	}
	var b strings.Builder
	for line := range strings.Lines(message) {
		if fromJournal := strings.HasPrefix(line, "  | "); !fromJournal {
			line = composeHint().ReplaceAllStringFunc(line, f.addTo)
		}
		b.WriteString(line)
	}
	return b.String()
}

func (f ProjectFlags) addTo(hint string) string {
	const command = "clusterctl compose "
	rest := strings.TrimPrefix(hint, command)
	if rest == "-p " {
		return command + f.Others + rest
	}
	return command + f.Others + f.Name + rest
}

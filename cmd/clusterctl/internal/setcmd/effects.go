package setcmd

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
)

// DataLines are the lines of a plan that say what happens to data.
func DataLines(effects []api.DataEffect) (text string) {
	for _, e := range effects {
		text += fmt.Sprintf("%-9s %s\n", "data", e.Text)
	}
	return text
}

// OtherNotes returns the notes that don't repeat what the plan has said about data.
func OtherNotes(notes []string, shown []api.DataEffect) []string {
	return slices.DeleteFunc(slices.Clone(notes), func(note string) bool {
		return slices.ContainsFunc(shown, func(e api.DataEffect) bool { return e.Text == note })
	})
}

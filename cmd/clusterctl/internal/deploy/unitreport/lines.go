package unitreport

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
)

// DataLines are the lines of a plan that say what happens to data.
func DataLines(effects []api.DataEffect) (text string) {
	for _, e := range effects {
		text += fmt.Sprintf("%-9s %s\n", "data", e.Text)
	}
	return text
}

// RouteLines are the lines of a plan that say which routes it opens, and which go down.
func RouteLines(effects []api.RouteEffect) string {
	var text strings.Builder
	for _, e := range effects {
		fmt.Fprintf(&text, "%-9s %s\n", "route", e.Text)
	}
	return text.String()
}

// OtherNotes returns the notes that don't repeat what the plan has said about data and routes.
func OtherNotes(notes []string, shown api.DryRun) []string {
	return slices.DeleteFunc(slices.Clone(notes), func(note string) bool {
		return slices.ContainsFunc(shown.Data, func(e api.DataEffect) bool { return e.Text == note }) ||
			slices.ContainsFunc(shown.Routes, func(e api.RouteEffect) bool { return e.Text == note })
	})
}

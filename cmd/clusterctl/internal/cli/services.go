package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// ServiceOf returns the compose service that a unit of the cluster belongs to; empty: none.
func ServiceOf(u api.Unit) string {
	service, described := strings.CutSuffix(u.Description, " of "+u.Set)
	if !described || !strings.HasPrefix(string(u.Name), u.Set+"-"+strings.ReplaceAll(service, ".", "-")) {
		return ""
	}
	return service
}

// SuggestFix says what to type in place of a name that no unit has; empty if nothing is likely.
func SuggestFix(ctx context.Context, client *api.Client, verb string, name unit.Name) string {
	word := strings.TrimSuffix(QuoteGlob(name), ".service")
	list, _ := client.Units(ctx, word+"-*", word+"@*", "*-"+word+".service", "*-"+word+"-1.service", "*-"+word+"@1.service") // only for a hint
	if fix := composeFix(verb, word, list.Units); fix != "" {
		return fix
	}
	if near := SuggestUnit(ctx, client, name); near != "" {
		return "did you mean " + near + "?"
	}
	return ""
}

// composeFix is for a word that names a compose project or service among the units.
func composeFix(verb, word string, units []api.Unit) string {
	const shown = 3
	verbs := map[string]string{"journal": "logs", "exec": "exec", "start": "start", "stop": "stop", "restart": "restart", "destroy": "down"}
	theirs := cmp.Or(verbs[verb], "ps")
	var commands []string
	for _, u := range units {
		switch service := ServiceOf(u); {
		case service == "":
		case word == u.Set && theirs == "exec":
			return fmt.Sprintf("it is a compose project; use clusterctl compose -p %s exec SERVICE", u.Set)
		case word == u.Set:
			return fmt.Sprintf("it is a compose project; use clusterctl compose -p %s %s", u.Set, theirs)
		case word == service, word == u.Set+"-"+service:
			commands = append(commands, fmt.Sprintf("clusterctl compose -p %s %s %s", u.Set, theirs, service))
		}
	}
	if commands = slices.Compact(commands); len(commands) == 0 {
		return ""
	}
	return "it is a compose service; use " + strings.Join(commands[:min(shown, len(commands))], ", or ")
}

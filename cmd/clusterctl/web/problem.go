package web

import (
	"net/url"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// siteSubject begins the Subject of a site's problem. The route's name follows.
const siteSubject = "site "

// problemURL returns the view of what a problem is about; empty: there is none.
func problemURL(p attention.Problem) string {
	switch {
	case p.Unit != "":
		return unitURL(p.Unit)
	case p.Machine != "":
		return machineURL(p.Machine)
	}
	if site, is := strings.CutPrefix(p.Subject, siteSubject); is {
		return "/sites/" + url.PathEscape(site)
	}
	if set, is := strings.CutPrefix(p.Subject, "set "); is {
		return appURL(set)
	}
	return ""
}

// openSite shows the application that serves a route, or the unit if that belongs to none.
func openSite(v *visit) func() (page, error) {
	var draw func() (page, error)
	return func() (page, error) {
		if draw != nil {
			return draw()
		}
		list, err := rpc.Do(v.Context(), v.client, ingress.ListCall, api.None{})
		if err != nil {
			return page{}, err
		}
		i := slices.IndexFunc(list.Routes, func(r ingress.RouteState) bool { return r.Name == v.PathValue("site") })
		switch {
		case i < 0 || len(list.Routes[i].Units) == 0:
			return page{}, api.NotFound("no unit has the route %s", v.PathValue("site"))
		case list.Routes[i].Set != "":
			v.SetPathValue("set", list.Routes[i].Set)
			draw = openApp(v)
		default:
			v.SetPathValue("unit", string(list.Routes[i].Units[0]))
			draw = openUnit(v)
		}
		return draw()
	}
}

var outageWords = map[attention.Code]string{
	attention.CodeSiteDown:       "is down",
	attention.CodeSitePartlyDown: "is partly down",
	attention.CodeSiteDoubtful:   "may be down",
	attention.CodeSiteWrites:     "takes no writes",
}

// outagesOf says in a few words how sites fail, such as "is down", by the names of their routes.
// Their instances may well be ready meanwhile.
func outagesOf(problems []attention.Problem) map[string]string {
	outages := map[string]string{}
	for _, p := range problems {
		if words := outageWords[p.Code]; words != "" && !p.Undecided {
			outages[p.About] = words
		}
	}
	return outages
}

// advice is a part of a text: some words, and the command that follows them.
type advice struct{ Words, Command string }

// commands finds a command, and what ends it.
var commands = lazy.Regexp(
	`(?m)\b((?:clusterctl|clusterd (?:join|operator|recover))(?: (?:'[^']*'|\S+?))*?)(?:[;,] | && | \(| names |$)`)

// adviceOf sets all commands of a text apart. The last one alone may be the one that deletes what the others save.
func adviceOf(text string) (parts []advice) {
	end := 0
	for _, at := range commands().FindAllStringSubmatchIndex(text, -1) {
		parts = append(parts, advice{text[end:at[2]], text[at[2]:at[3]]})
		end = at[3]
	}
	return append(parts, advice{Words: text[end:]})
}

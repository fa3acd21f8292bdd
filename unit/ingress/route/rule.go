package route

import (
	"cmp"
	"slices"
	"strings"
)

// Rule is a route with the options of its line.
type Rule struct {
	Route
	Options
}

// String is the rule as a value of Route=; see [Options.String].
func (r Rule) String() string { return join(r.Route.String(), r.Options.String()) }

// ParseLine reads the words of one Route= line: routes, and then the options of all of them. The
// error is an [*Error].
func ParseLine(words []string) ([]Rule, error) {
	options := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return !IsOption(w) })
	o, err := ParseOptions(options)
	if err != nil {
		return nil, err
	}
	var rules []Rule
	for i, w := range words {
		switch {
		case IsOption(w) && i == 0:
			return nil, &Error{w, "options cover only their own line, and follow its routes", "begin the line with a host name, as in Route=" + example + " port=8080"}
		case IsOption(w):
			continue
		case i > len(rules):
			return nil, &Error{w, "it follows an option, but is not NAME=VALUE", "put all routes before the options, which cover the whole line, and commas between the items of a list"}
		}
		r, err := Parse(w)
		if err != nil {
			return nil, &Error{w, err.Error(), fixFor(w)}
		}
		if err := checkOptionsFit(r, options); err != nil {
			return nil, err
		}
		rule := Rule{r, o}
		rule.Port = cmp.Or(o.Port, r.Host.TCPPort())
		rules = append(rules, rule)
	}
	return rules, nil
}

// IsWord reports whether some Route= line can have a word.
func IsWord(w string) bool {
	if IsOption(w) {
		return new(Options).read(w) == nil
	}
	_, err := Parse(w)
	return err == nil
}

// IsOptionName reports whether a host is more likely an option without its equals sign.
func IsOptionName(h Host) bool { return slices.Contains(optionNames[:], string(h)) }

// Match returns the rule that gets the requests for a host and path; false: there is none.
func Match(rules []Rule, request Route) (best Rule, found bool) {
	host := request.Host
	if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Host == host }) {
		host = host.Wildcard()
	}
	for _, r := range rules {
		covers := r.Path == "/" || strings.HasPrefix(request.Path+"/", r.Path+"/")
		if r.Host == host && covers && len(r.Path) > len(best.Path) {
			best, found = r, true
		}
	}
	return best, found
}

// RedirectLoop follows the redirects that begin with one of the rules. If they never end, it
// describes them, as in "a.example -> b.example -> a.example".
func RedirectLoop(rules []Rule, from Rule) string {
	visited := []string{from.Route.String()}
	for r := from; r.Redirect != ""; {
		next := Route{r.Redirect, from.Path}
		again := slices.Contains(visited, next.String())
		visited = append(visited, next.String())
		if again {
			return strings.Join(visited, " -> ")
		}
		r, _ = Match(rules, next)
	}
	return ""
}

package route

import (
	"fmt"
	"slices"
	"strings"
)

// Origins are web origins as browsers write them in the header Origin, with commas between them.
type Origins string

// Has reports whether an origin is in the list.
func (o Origins) Has(origin string) bool {
	return origin != "" && slices.Contains(strings.Split(string(o), ","), origin)
}

func parseOrigins(list string) (Origins, error) {
	defaultPorts := map[string]string{"http": ":80", "https": ":443"}
	var all []string
	for origin := range strings.SplitSeq(strings.ToLower(list), ",") {
		scheme, server, _ := strings.Cut(strings.TrimSuffix(origin, "/"), "://")
		if !consistsOf(scheme, alphanumeric+"+-.") || checkServer(server) != nil {
			return "", fmt.Errorf("%.60q is not an origin, which has a scheme and a host, and no path or wildcard", origin)
		}
		all = append(all, scheme+"://"+strings.TrimSuffix(server, defaultPorts[scheme]))
	}
	slices.Sort(all)
	return Origins(strings.Join(slices.Compact(all), ",")), checkLength(list)
}

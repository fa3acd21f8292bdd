package routes

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	caddySite  = regexp.MustCompile(`^caddy(?:_\d+)?$`)
	caddyOrder = regexp.MustCompile(`^\d+_|_\d+$`)
	caddyPort  = regexp.MustCompile(`(.):(?:80|443)$`)
	// upstreams is a reverse_proxy to the container itself, with a path, a protocol and a port.
	upstreams = regexp.MustCompile(`^(?:(/[^\s*]*)\*\s+|\*\s+)?"?\{\{\s*upstreams(?:\s+([a-z]\w*))?(?:\s+(\d+))?\s*\}\}"?$`)
)

// caddy reads the labels of caddy-docker-proxy.
func caddy(labels map[string]string) (wishes []Wish) {
	keys := slices.Sorted(maps.Keys(labels))
	for _, site := range keys {
		addresses := list(labels[site])
		if !caddySite.MatchString(site) || len(addresses) == 0 || addresses[0][0] == '(' { // global options, or a snippet
			continue
		}
		w, proxies := Wish{Key: site}, []string(nil)
		for _, key := range keys {
			directive, ok := strings.CutPrefix(key, site+".")
			switch directive = caddyOrder.ReplaceAllString(directive, ""); {
			case !ok, directive == "tls", directive == "tls.ca", directive == "tls.dns", directive == "encode":
			case directive == "reverse_proxy" && upstreams.MatchString(strings.TrimSpace(labels[key])):
				proxies = append(proxies, key)
			default:
				w = w.unknown(key, "this directive")
			}
		}
		for i, address := range addresses {
			address = strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://")
			if addresses[i] = caddyPort.ReplaceAllString(strings.TrimSuffix(address, "/"), "$1"); strings.Contains(addresses[i], "/") {
				w = w.blocked(site, "a path in a site's address is not understood")
			}
		}
		if len(proxies) == 0 {
			wishes = append(wishes, w.blocked(site, "it has no reverse_proxy to {{upstreams}}").each(addresses, nil)...)
		}
		for _, key := range proxies {
			found := upstreams.FindStringSubmatch(strings.TrimSpace(labels[key]))
			wishes = append(wishes, w.speaking(key, found[2]).at(key, cmp.Or(found[3], "80")).each(addresses, list(found[1]))...)
		}
	}
	return wishes
}

package replaced

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// harmless lists what is known to keep no caller from a proxy's sites. Anything else may.
var harmless = map[Kind]struct{ images, mounts, settings *regexp.Regexp }{
	Traefik: {
		whole(`traefik|ghcr.io/traefik/traefik`),
		whole(`/data|/var/log/.*|.*/(acme|acme\.json|letsencrypt|certs|certificates|logs?)`),
		whole(`traefik|(api|ping|log|accesslog|metrics|tracing|global|certificatesresolvers|serverstransport)([.=].*)?` +
			`|providers\.(docker|swarm)(=true|\.(endpoint|exposedbydefault|network|swarmmode|watch)(=.*)?)?` +
			`|entrypoints\.[^.]+\.(address=:(80|443)(/tcp)?|http\.tls(=true)?|(http3|http\.redirections|http\.tls\.(certresolver|domains)|forwardedheaders|transport).*)`),
	},
	NginxProxy: { // even its directory of certificates can make it ask for the callers'
		whole(`(ghcr.io/nginx-proxy|nginxproxy|jwilder)/nginx-proxy`),
		whole(`/usr/share/nginx/html|/etc/nginx/dhparam|/var/log/.*`),
		whole(`(tz|docker\.host|enable\.ipv6|trust\.downstream\.proxy|default\.host)=.*`),
	},
	Caddy: {
		whole(`lucaslorentz/caddy-docker-proxy`),
		whole(`/data|/var/log/.*`),
		whole(`caddy\.(email|ingress\.networks|controller\.network|docker\.mode)=.*`),
	},
}

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)$`) }

// Unread names a part of a proxy's configuration that may guard its sites; empty if there is none.
// The text has no value of a setting, since that may be private.
func Unread(proxy types.ServiceConfig) string {
	known := harmless[kindOf(proxy)]
	switch {
	case proxy.Build != nil || !known.images.MatchString(repository(proxy.Image)):
		return "its own image"
	case len(proxy.Entrypoint) > 0:
		return "its entrypoint"
	case len(proxy.Configs) > 0:
		return "its configs"
	case len(proxy.VolumesFrom) > 0:
		return "its volumes_from"
	}
	for _, v := range proxy.Volumes {
		isClock := v.Target == "/etc/localtime" || v.Target == "/etc/timezone"
		if !isClock && !IsSocket(v.Source) && !known.mounts.MatchString(path.Clean(v.Target)) {
			return "its mount " + v.Target
		}
	}
	for _, secret := range proxy.Secrets {
		if path.IsAbs(secret.Target) && path.Dir(secret.Target) != "/run/secrets" {
			return "its secret " + secret.Target
		}
	}
	all := settings(proxy)
	for _, setting := range slices.Sorted(maps.Keys(all)) {
		if !known.settings.MatchString(setting) {
			return all[setting]
		}
	}
	if _, servesNothing := all["caddy.docker.mode=controller"]; !servesNothing && !isPublic(proxy) {
		return "its ports, which are not 80 and 443 of all addresses"
	}
	return ""
}

// settings returns a proxy's flags, variables and labels in one spelling, each with its name for messages.
func settings(proxy types.ServiceConfig) map[string]string {
	all, kind := map[string]string{}, kindOf(proxy)
	add := func(written, prefix string) {
		name, _, _ := strings.Cut(written, "=")
		all[strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(written, prefix), "_", "."))] = "its setting " + name
	}
	for _, word := range proxy.Command {
		if strings.HasPrefix(word, "--") {
			add(word, "--")
		} else {
			all[word] = "its command"
		}
	}
	prefix := map[Kind]string{Traefik: "TRAEFIK_", Caddy: "CADDY_"}[kind]
	for _, variable := range proxy.Environment.ToMapping().Values() {
		if strings.HasPrefix(variable, prefix) {
			add(variable, "TRAEFIK_")
		}
	}
	labels := types.Mapping(proxy.Labels).Values()
	if proxy.Deploy != nil {
		labels = append(labels, types.Mapping(proxy.Deploy.Labels).Values()...)
	}
	for _, label := range labels {
		if kind == Caddy && strings.HasPrefix(label, "caddy.") { // global options
			add(label, "")
		}
	}
	return all
}

// isPublic says that everybody who can call the ingress could call the proxy. One on a private
// address, or behind a tunnel, is guarded by that.
func isPublic(proxy types.ServiceConfig) bool {
	public := proxy.NetworkMode == "host"
	for _, p := range proxy.Ports {
		if p.Target != 80 && p.Target != 443 {
			continue
		}
		if p.Published != strconv.Itoa(int(p.Target)) || !slices.Contains([]string{"", "0.0.0.0", "::"}, p.HostIP) {
			return false
		}
		public = true
	}
	return public
}

// NeedsEnable says that a Traefik serves only the services with the label traefik.enable.
func NeedsEnable(proxy types.ServiceConfig) bool {
	for setting := range settings(proxy) {
		if _, value, is := strings.Cut(setting, ".exposedbydefault="); is && value != "true" {
			return true
		}
	}
	return false
}

var entryMiddlewares = regexp.MustCompile(
	`(?i)^(?:--|TRAEFIK_)entrypoints[._]([^._=]+)[._]http[._]middlewares(?:\[\d+\])?[= ](\S+)`)

// EntryMiddlewares returns the middlewares that a Traefik's flags and variables give to all routers of an
// entry point, by its name in lower case.
func EntryMiddlewares(proxy types.ServiceConfig) map[string][]string {
	all := map[string][]string{}
	settings := proxy.Environment.ToMapping().Values()
	for i := range proxy.Command { // a value may be the next word
		settings = append(settings, strings.Join(proxy.Command[i:min(i+2, len(proxy.Command))], " "))
	}
	for _, setting := range settings {
		if found := entryMiddlewares.FindStringSubmatch(setting); found != nil {
			entry := strings.ToLower(found[1])
			all[entry] = append(all[entry], found[2])
		}
	}
	return all
}

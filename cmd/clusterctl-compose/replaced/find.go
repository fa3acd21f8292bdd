package replaced

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// Kind is a program whose work the cluster does.
type Kind int

// The zero Kind is any other program.
const (
	Traefik Kind = iota + 1
	NginxProxy
	Caddy
	Companion // gets a proxy's certificates
	Watchtower
	Autoheal
	Ofelia
	SocketProxy // passes the socket on to others
)

// kinds are by the last part of an image's name, which mirrors and forks keep.
var kinds = map[string]Kind{
	"traefik": Traefik, "nginx-proxy": NginxProxy, "caddy-docker-proxy": Caddy,
	"acme-companion": Companion, "letsencrypt-nginx-proxy-companion": Companion,
	"watchtower": Watchtower, "autoheal": Autoheal, "docker-autoheal": Autoheal, "ofelia": Ofelia,
	"socket-proxy": SocketProxy, "docker-socket-proxy": SocketProxy,
}

// IsProxy says that the program serves the routes of other services.
func (k Kind) IsProxy() bool { return k == Traefik || k == NginxProxy || k == Caddy }

// IsSocket says that a path is the socket of docker or podman.
func IsSocket(source string) bool {
	return strings.HasSuffix(source, "/docker.sock") || strings.HasSuffix(source, "/podman.sock")
}

// repository is an image's name without tag, digest and Docker Hub's prefixes.
func repository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	dir, last := path.Split(image)
	last, _, _ = strings.Cut(last, ":")
	return strings.TrimPrefix(strings.TrimPrefix(dir, "docker.io/"), "library/") + last
}

func kindOf(s types.ServiceConfig) Kind { return kinds[path.Base(repository(s.Image))] }

// Find returns the services to leave out, by name.
func Find(services types.Services) map[string]Kind {
	found, hasProxy := map[string]Kind{}, false
	for name, s := range services {
		hasSocket := s.UseAPISocket || slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return IsSocket(v.Source) })
		switch kind := kindOf(s); {
		case !hasSocket, kind == 0:
		case kind == SocketProxy:
			maps.Copy(found, withClients(s, services))
		default:
			found[name] = kind
		}
	}
	for _, kind := range found {
		hasProxy = hasProxy || kind.IsProxy()
	}
	for name, s := range services { // these may get the socket, or their configuration, from the proxy
		if kind := kindOf(s); hasProxy && (kind == Companion || kind == Caddy) {
			found[name] = kind
		}
	}
	return found
}

// withClients returns a socket proxy and the services that call it, if all of those are replaced.
func withClients(proxy types.ServiceConfig, services types.Services) map[string]Kind {
	found := map[string]Kind{}
	for name, s := range services {
		if name == proxy.Name || !calls(s, proxy) {
			continue
		}
		if kindOf(s) == 0 {
			return nil
		}
		found[name], found[proxy.Name] = kindOf(s), SocketProxy
	}
	return found
}

func calls(s, other types.ServiceConfig) bool {
	if _, depends := s.DependsOn[other.Name]; depends {
		return true
	}
	words := strings.FieldsFunc(strings.Join(slices.Concat(s.Environment.ToMapping().Values(), s.Command), " "), func(c rune) bool { return strings.ContainsRune(" =/:", c) })
	return slices.Contains(words, other.Name) || slices.Contains(words, other.ContainerName)
}

package replaced

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// servicesOf reads services in YAML's flow style, where SOCKET mounts docker's.
func servicesOf(t *testing.T, text string) types.Services {
	t.Helper()
	text = "services: {" + strings.ReplaceAll(text, "SOCKET", "volumes: ['/run/docker.sock:/tmp/docker.sock:ro']") + "}"
	p, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{ConfigFiles: []types.ConfigFile{{Filename: "a.yaml", Content: []byte(text)}}}, func(o *loader.Options) {
		o.SetProjectName("a", true)
		o.SkipConsistencyCheck = true
	})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return p.Services
}

func TestFind(t *testing.T) {
	const behind = "s: {image: x/socket-proxy, SOCKET}, a: {image: traefik, command: '--providers.docker.endpoint=tcp://s:2375'}"
	for _, tt := range []struct{ name, services, want string }{
		{"a proxy", "a: {image: 'traefik:v3', SOCKET}, b: {image: traefik/whoami}", "a"},
		{"from a mirror", "a: {image: 'hub.example:5000/x/watchtower:1@sha256:00', SOCKET}", "a"},
		{"with the key for the socket", "a: {image: x/ofelia, use_api_socket: true}", "a"},
		{"a proxy without the socket runs", "a: {image: traefik}", ""},
		{"similar names", "a: {image: traefik/whoami, SOCKET}, b: {image: x/nginx-proxy-manager, SOCKET}", ""},
		{"a companion", "a: {image: x/nginx-proxy, SOCKET}, b: {image: x/acme-companion, volumes_from: [a]}", "a b"},
		{"Caddy in two parts", "a: {image: x/caddy-docker-proxy, SOCKET}, b: {image: x/caddy-docker-proxy}", "a b"},
		{"behind a socket proxy", behind, "a s"},
		{"which another program calls", behind + ", b: {image: x, environment: {HOST: 's:2375'}}", ""},
		{"which another program waits for", behind + ", b: {image: x, depends_on: [s]}", ""},
		{"a socket proxy for other projects", "s: {image: x/socket-proxy, SOCKET}, b: {image: x}", ""},
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(Find(servicesOf(t, tt.services)))), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestUnread(t *testing.T) {
	const (
		public  = "ports: ['80:80', '443:443', '127.0.0.1:8080:8080'], "
		traefik = public + "image: 'docker.io/library/traefik:3', "
		nginx   = public + "image: nginxproxy/nginx-proxy, "
		caddy   = public + "image: lucaslorentz/caddy-docker-proxy, "
	)
	for _, tt := range []struct{ proxy, want string }{
		{traefik + "SOCKET, command: '--providers.docker --entryPoints.web.address=:80 --log.level=INFO'", ""},
		{traefik + "volumes: ['./le:/letsencrypt/'], secrets: [token], environment: {DNS_TOKEN: a, TRAEFIK_API: 'true'}", ""},
		{traefik + "volumes: ['./t.yml:/traefik.yml']", "/traefik.yml"},
		{traefik + "volumes: ['conf:/etc/traefik']", "/etc/traefik"},
		{traefik + "configs: [a]", "configs"},
		{traefik + "secrets: [{source: a, target: /traefik.yml}]", "/traefik.yml"},
		{traefik + "volumes_from: [b]", "volumes_from"},
		{traefik + "entrypoint: /start", "entrypoint"},
		{traefik + "build: .", "image"},
		{traefik + "command: --entrypoints.web.http.middlewares=hunter2", "middlewares"},
		{traefik + "command: --entrypoints.web.http.tls.options=mutual", "tls.options"},
		{traefik + "command: '--entrypoints.web.address=10.0.0.1:80'", "address"},
		{traefik + "command: --providers.docker.constraints=a", "constraints"},
		{traefik + "command: --providers.file.directory=/data", "providers.file"},
		{traefik + "command: sh -c hunter2", "command"},
		{traefik + "environment: [TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=hunter2]", "MIDDLEWARES"},
		{public + "image: me/traefik", "image"},
		{"image: traefik", "ports"},
		{"image: traefik, ports: ['80:80', '10.0.0.1:443:443']", "ports"},
		{"image: traefik, ports: ['8000:80']", "ports"},
		{"image: traefik, network_mode: host", ""},
		{nginx + "SOCKET, environment: [TZ=UTC]", ""},
		{nginx + "volumes: ['./pw:/etc/nginx/htpasswd']", "htpasswd"},
		{nginx + "volumes: ['certs:/etc/nginx/certs']", "certs"},
		{caddy + "volumes: ['data:/data'], labels: {caddy.email: a}, environment: [CADDY_INGRESS_NETWORKS=a]", ""},
		{"image: lucaslorentz/caddy-docker-proxy, environment: [CADDY_DOCKER_MODE=controller]", ""},
		{caddy + "environment: [CADDY_DOCKER_CADDYFILE_PATH=/data/a]", "CADDYFILE"},
		{caddy + "deploy: {labels: {caddy.default_bind: 10.0.0.1}}", "default_bind"},
	} {
		got := Unread(servicesOf(t, "a: {"+tt.proxy+"}")["a"])
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q", tt.proxy, got, tt.want)
		}
	}
}

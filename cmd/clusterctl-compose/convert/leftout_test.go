package convert

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/container"
)

// checkOutcome looks for texts in a project's units and messages. Those with ! in front must be
// missing. Unless the first is "refused", all units must load.
func checkOutcome(t *testing.T, name string, p *compose.Project, wants string) {
	t.Helper()
	all := readable(p) + messages(p)
	wants, refused := strings.CutPrefix(wants, "refused | ")
	if refused != (len(p.Errors) > 0) {
		t.Errorf("%s: the errors are %q", name, p.Errors)
	}
	for want := range strings.SplitSeq(wants, " | ") {
		if text, missing := strings.CutPrefix(want, "!"); strings.Contains(all, text) == missing {
			t.Errorf("%s: want %q in:%s", name, want, all)
		}
	}
	for _, u := range p.Units {
		service, _ := container.ServiceName(u.File)
		if _, err := container.Load(service, u.Text); err != nil && !refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

const (
	dockerSocket = "volumes: ['/var/run/docker.sock:/var/run/docker.sock']"
	routedWeb    = web + "    labels: ['traefik.http.routers.a.rule=Host(`a.example`,`b.example`)']\n"
)

func TestSocketServicesAreLeftOut(t *testing.T) {
	tool := func(keys string) string { return "  tool: {" + dockerSocket + ", " + keys + "}\n" }
	const (
		traefik = "image: traefik, ports: ['80:80']"
		guarded = traefik + ", command: --configfile=/a"
	)
	for _, tt := range []struct{ name, text, want string }{
		{"a plain proxy", routedWeb + "    depends_on: {tool: {condition: service_healthy}}\n" + tool(traefik), "tool is left out | ingress enable | \nRoute=a.example | !shop-tool | !docker.sock"},
		{"a possible guard", routedWeb + tool(guarded), "!\nRoute | tool may protect it with its setting --configfile | {Publish: true} | other projects"},
		{"one route confirmed", routedWeb + "    expose: [81]\n    x-cluster: {Route: a.example}\n" + tool(guarded), "\nRoute=a.example | \nRoutePort=81 | !\nRoute=b | b.example of web is not published | !no effect"},
		{"the second of two proxies", routedWeb + strings.Replace(tool(traefik), "tool", "first", 1) + tool(guarded), "!\nRoute"},
		{"a guard in another profile", routedWeb + tool(guarded+", profiles: [live]"), "!\nRoute | tool may protect it"},
		{"its unread variables", routedWeb + tool(traefik+", profiles: [live], env_file: live.env"), "!\nRoute | env_file"},
		{"a plain proxy in another profile", routedWeb + tool(traefik+", profiles: [live]"), "\nRoute=a.example"},
		{"not enabled", routedWeb + tool(traefik+", command: --providers.docker.exposedByDefault=false"), "!\nRoute | traefik.enable"},
		{"enabled", routedWeb + "    deploy: {labels: [traefik.enable=true]}\n" + tool(traefik+", command: --providers.docker.exposedByDefault=false"), "\nRoute=a.example"},
		{"a router of the proxy", routedWeb + tool(traefik+", labels: ['traefik.http.routers.x.rule=Host(`a.example`) && PathPrefix(`/admin`)']"), "!\nRoute=a | \nRoute=b.example | a.example/admin of tool is not published"},
		{"a redirect of the proxy", routedWeb + "    deploy: {labels: [traefik.http.routers.a.middlewares=r]}\n" + tool(traefik+", labels: [traefik.http.middlewares.r.redirectscheme.scheme=https]"), "\nRoute=a.example"},
		{"Watchtower", web + tool("image: containrrr/watchtower"), "auto-update | !shop-tool"},
		{"autoheal by label", web + "    labels: [autoheal=true]\n" + tool("image: x/autoheal"), "HealthOnFailure=restart"},
		{"autoheal for all", web + tool("image: x/autoheal, environment: [AUTOHEAL_CONTAINER_LABEL=all]"), "HealthOnFailure=restart"},
		{"autoheal for others", web + tool("image: x/autoheal"), "!HealthOnFailure"},
		{"Ofelia", web + "    labels: [ofelia.job-exec.dump.schedule=@daily]\n" + tool("image: x/ofelia"), "dump.schedule: this job does not run | OnCalendar"},
		{"nothing else", "services:\n" + tool(guarded), "refused | nothing else to run | other projects"},
		{"another program", web + tool("image: portainer/agent"), "refused | socket is not available"},
		{"the proxy's mounts", web + "    volumes_from: [tool]\n" + tool(traefik), "refused | !docker.sock"},
	} {
		checkOutcome(t, tt.name, converted(t, tt.text), tt.want)
	}
}

func TestRouteWithoutPort(t *testing.T) {
	for _, tt := range []struct{ name, text, want string }{
		{"Traefik", routedWeb, "DefaultPort=lowest | !RoutePort"},
		{"nginx-proxy", web + "    environment: [VIRTUAL_HOST=a.example]", "DefaultPort=http"},
		{"ports in the file", routedWeb + "    expose: [443, 80]", "RoutePort=80 | !DefaultPort"},
		{"a port in x-cluster", routedWeb + "    x-cluster: {RoutePort: 81}", "RoutePort=81 | !DefaultPort"},
	} {
		checkOutcome(t, tt.name, converted(t, tt.text), tt.want)
	}
}

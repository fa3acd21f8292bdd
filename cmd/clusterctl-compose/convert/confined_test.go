package convert

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/confine"
)

func TestDeployersGetDockersDefaults(t *testing.T) {
	for _, keys := range []string{
		"mem_limit: 1g; cpus: 2; pids_limit: 100", "tty: true", "healthcheck: {test: x, start_interval: 1s}", "hostname: 'a{{.Task.Slot}}'",
		"mem_reservation: 64m", "mem_reservation: 1000001k; mem_limit: 2g", "deploy: {resources: {reservations: {memory: 1g}}}",
		"hostname: '{{.Node.Hostname}}'", "environment: {A: 'on {{.Node.ID}}'}", "hostname: 'a{{.Task.Slot}}'; deploy: {mode: global}",
		"volumes: ['/etc/localtime:/etc/localtime:ro', '/etc/timezone:/etc/timezone']", "userns_mode: auto",
		"environment: [UNSET_A]", "environment: [VIRTUAL_HOST=a.example]",
	} {
		units := convertedFor(t, asDeployer, webWith(keys), "").Units
		if refused := confine.Check("shop-web.service", units[len(units)-1].Text, nil).Refused; len(refused) > 0 {
			t.Errorf("%s: %v", keys, refused)
		}
	}
}

var (
	asDeployer     = compose.Deployed{HasDeployers: true, ForDeployer: true}
	besideDeployer = compose.Deployed{HasDeployers: true}
)

// convertedFor converts a project whose service web runs with a text; empty: it is new.
func convertedFor(t *testing.T, caller compose.Deployed, text, running string) *compose.Project {
	r := requestFor(t, text, "app.conf", "a=1")
	r.Deployed = caller
	r.Deployed.Services = map[string]compose.DeployedService{"web": {Text: running}}
	return Project(t.Context(), r)
}

func TestAdminAndDeployerGetTheSameUnits(t *testing.T) {
	for _, keys := range []string{
		"init: true", "volumes: ['vv:/v']; x-cluster: {Copies: 2, Backup: daily}", "volumes: ['./app.conf:/app.conf:ro']", "env_file: app.conf",
		"volumes: ['./data:/data']", "deploy: {replicas: 2}; hostname: 'a{{.Task.Slot}}'", "ports: ['8080:80']", "environment: [PW]",
		"volumes: ['/etc/localtime:/etc/localtime:ro']", "userns_mode: auto", "x-cluster: {" + scheduleKey + ": daily}", "volumes: [/anonymous]; deploy: {replicas: 2}",
	} {
		first := convertedFor(t, asDeployer, webWith(keys), "")
		if len(first.Errors) > 0 || strings.Count(readable(first), "UserNS=auto") != 1 {
			t.Errorf("%s: %q%s", keys, first.Errors, readable(first))
		}
		for _, running := range []string{"", readable(first)} {
			for _, caller := range []compose.Deployed{besideDeployer, asDeployer} {
				if got := readable(convertedFor(t, caller, webWith(keys), running)); got != readable(first) {
					t.Errorf("%s, for %+v:%s\nwant:%s", keys, caller, got, readable(first))
				}
			}
		}
	}
}

func TestWhoGetsAUserNamespace(t *testing.T) {
	const without, hostPath = "[Container]\nImage=web\n", "volumes: ['/srv:/srv']"
	for _, tt := range []struct {
		about         string
		caller        compose.Deployed
		text, running string
		want          string
	}{
		{"a set without deployers", compose.Deployed{}, web, "", "!UserNS"},
		{"an admin restarts nothing for it", besideDeployer, web, without, "!UserNS"},
		{"a deployer takes over", asDeployer, web, without, "UserNS=auto | web restarts once"},
		{"a service that only an admin can have", besideDeployer, webWith(hostPath), "", "!UserNS"},
		{"stays as it is for the deployer", asDeployer, webWith(hostPath), without, "!UserNS | !restarts once"},
		{"so does one that the file leaves to admins", asDeployer, web + "  app: {image: app, userns_mode: auto}\n", without, "!restarts once"},
		{"the file's own choice is refused later", asDeployer, webWith("userns_mode: host"), "", "UserNS=host | !UserNS=auto"},
		{"the time zone", asDeployer, webWith("volumes: ['/etc/localtime:/etc/localtime:ro']"), "", "Timezone=local | !HostPath"},
	} {
		checkOutcome(t, tt.about, convertedFor(t, tt.caller, tt.text, tt.running), tt.want)
	}
}

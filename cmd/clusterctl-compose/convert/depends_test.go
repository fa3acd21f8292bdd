package convert

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func TestConditions(t *testing.T) {
	const healthy, optional = "depends_on: {db: {condition: service_healthy}}", "depends_on: {db: {condition: service_healthy, required: false}}"
	for _, c := range []struct{ name, app, db, want string }{
		{"a start", "depends_on: [db]", "", "; "},
		{"health", healthy, "", "AwaitsHealth=db; MustBeHealthy=yes"},
		{"optional health", optional, "", "AwaitsHealth=db; Optional=yes"},
		{"another requires its start", optional, "}, x: {image: a, depends_on: [db]", "AwaitsHealth=db; ; "},
		{"another requires its health", optional, "}, x: {image: a, " + healthy, "AwaitsHealth=db; MustBeHealthy=yes; AwaitsHealth=db"},
		{"it is in another profile", optional, "profiles: [a]", ""},
		{"an optional job", "depends_on: {db: {condition: service_completed_successfully, required: false}}", "restart: on-failure", "; Optional=yes"},
		{"retries", "restart: always, depends_on: [db]", "", "Retries=18; "},
		{"also without depends_on", "restart: on-failure", "", "Retries=18; "},
		{"fewer with a long delay", "deploy: {restart_policy: {delay: 30s}}", "restart: 'no'", "Retries=3; "},
		{"none after a wait for health", "restart: always, " + healthy, "", "AwaitsHealth=db; MustBeHealthy=yes"},
		{"none alone", "restart: always", "profiles: [a]", ""},
	} {
		p := converted(t, "services: {app: {image: a, "+c.app+"}, db: {image: a, "+c.db+"}}")
		var sections []string
		for _, u := range p.Units {
			if _, section, is := strings.Cut(string(u.Text), "[X-Compose]"); is {
				section, _, _ = strings.Cut(section, "[")
				lines := slices.DeleteFunc(strings.Fields(section), func(l string) bool { return l == "Service="+u.Service })
				sections = append(sections, strings.Join(lines, " "))
			}
		}
		if got := strings.Join(sections, "; "); got != c.want || len(p.Errors) > 0 {
			t.Errorf("%s: got %q, want %q; %q", c.name, got, c.want, p.Errors)
		}
		if all := readable(p); strings.Contains(all, "TimeoutStartSec") || strings.Contains(all, "Notify") {
			t.Errorf("%s: systemd waits for health:%s", c.name, all)
		}
	}
}

const awaitedDatabase = "services: {app: {image: a, depends_on: {db: {condition: service_healthy}}}, db: {image: a, "

func TestAwaitedCheckIsNotDisabled(t *testing.T) {
	for _, check := range []string{"disable: true", "test: [NONE]"} {
		if p := converted(t, awaitedDatabase+"healthcheck: {"+check+"}}}"); len(p.Errors) != 1 || !strings.Contains(p.Errors[0], "service_started") {
			t.Errorf("%s: %q", check, p.Errors)
		}
	}
}

func TestStartTimeoutStaysWhileARestartLosesData(t *testing.T) {
	for volumes, stays := range map[string]bool{"": true, "shop_service.db.data": false} {
		r, data := requestFor(t, awaitedDatabase+"}}"), []string{"/data"}
		r.Volumes = strings.Fields(volumes)
		r.ImageVolumes = map[string]compose.ImageVolumes{"db": {Paths: data, Unkept: data, Unchanged: true, StartTimeout: "390"}}
		all := readable(Project(t.Context(), r))
		if strings.Contains(all, "\nNotify=healthy\n\n[Service]\nTimeoutStartSec=390\n") != stays {
			t.Errorf("with the volumes %q, want the lines to stay: %t%s", volumes, stays, all)
		}
	}
}

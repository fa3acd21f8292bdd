package convert

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/ingress/declare"
)

// web is three lines.
const web = "services:\n  web:\n    image: busybox\n"

// requestFor writes a compose file beside other files, given as names and contents. PW is set in .env.
func requestFor(t testing.TB, text string, files ...string) compose.Request {
	t.Helper()
	dir := t.TempDir()
	for file := range slices.Chunk(append([]string{".env", "PW=hunter2\n", "compose.yaml", text}, files...), 2) {
		path := filepath.Join(dir, file[0])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		} else if err := os.WriteFile(path, []byte(file[1]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return compose.Request{Files: []string{filepath.Join(dir, "compose.yaml")}, Name: "shop"}
}

// publishesAlways lets labels publish a route although the project has no proxy.
var publishesAlways = declare.Declaration{Kind: declare.Publish, Meaning: declare.Always}

func converted(t testing.TB, text string, files ...string) *compose.Project {
	t.Helper()
	r := requestFor(t, text, files...)
	r.Declared = &declare.List{Declarations: []declare.Declaration{publishesAlways}}
	return Project(t.Context(), r)
}

// readable is all that viewers can read of a project.
func readable(p *compose.Project) string {
	var b strings.Builder
	for _, u := range p.Units {
		fmt.Fprintf(&b, "\n# %s\n%s", u.File, u.Text)
	}
	for _, f := range p.Files {
		fmt.Fprintf(&b, "\n# %s\n%s", f.Path, f.Content)
	}
	return b.String()
}

// messages is all that the user is told about a project.
func messages(p *compose.Project) string {
	lines := slices.Concat(p.Warnings, p.Errors)
	for _, d := range p.Plan {
		lines = append(lines, d.Text)
	}
	return strings.Join(lines, "\n")
}

func TestPrivateValuesAreSecrets(t *testing.T) {
	for name, text := range map[string]string{
		"a variable":               "environment: {A: 'x${PW}'}",
		"a name alone":             "environment: {PW: }",
		"an env_file":              "env_file: .env",
		"a mount of .env":          "volumes: ['./.env:/app/.env']",
		"a mount of its directory": "env_file: conf/a.env\n    volumes: ['.:/app:ro']",
		"a secret from a variable": "secrets: [a]\nsecrets: {a: {environment: PW}}",
		"a secret from a file":     "secrets: [a]\n    volumes: ['./conf:/conf:ro']\nsecrets: {a: {file: conf/a.env}}",
		"a config with a variable": "configs: [a]\nconfigs: {a: {content: 'pw=${PW}'}}",
		"a config from a variable": "configs: [a]\nconfigs: {a: {environment: PW}}",
		"a config from .env":       "configs: [a]\nconfigs: {a: {file: .env}}",
	} {
		p := converted(t, web+"    "+text, "conf/a.env", "A=hunter2\n")
		if all := readable(p) + messages(p); len(p.Errors) > 0 || strings.Contains(all, "hunter2") {
			t.Errorf("%s: want neither an error nor the password in:%s", name, all)
		}
		if secrets := p.Needs.Secrets; len(secrets) != 1 || !strings.Contains(string(secrets[0].Text), "hunter2") {
			t.Errorf("%s: the secrets are %q", name, secrets)
		}
	}
}

func TestGuardsFromAllLabels(t *testing.T) {
	const rule, guard = "    labels: ['traefik.http.routers.a.rule=Host(`a.example`)']\n", "traefik.http.routers.a.middlewares=auth"
	for text, published := range map[string]bool{"": true, "    label_file: labels": false, "    deploy: {labels: [" + guard + "]}": false} {
		p := converted(t, web+rule+text, "labels", guard+"\n")
		if strings.Contains(readable(p), "\nRoute=a.example\n") != published || strings.Contains(messages(p), "is not published") == published {
			t.Errorf("%q: want published: %v%s\n%s", text, published, readable(p), messages(p))
		}
	}
}

func BenchmarkProject57Services(b *testing.B) {
	text := "services:\n"
	for i := range 57 {
		text += strings.NewReplacer("#", fmt.Sprint(i), "NEXT", fmt.Sprint(i+1)).Replace(`  s#:
    image: busybox
    restart: unless-stopped
    command: serve --port 80 --name s#
    environment: {A: a, B: b, C: c, D: d, PASSWORD: $PW, URL: "db://u:${PW}@s#"}
    healthcheck: {test: check, interval: 5s}
    depends_on: {sNEXT: {condition: service_healthy, required: false}}
    volumes: ["./data/#:/data", "./conf:/etc/app:ro"]
    labels: ['traefik.http.routers.s#.rule=Host("s#.example")', traefik.http.services.s#.loadbalancer.server.port=80]
`)
	}
	r := requestFor(b, strings.Replace(text, "{s57: {condition: service_healthy, required: false}}", "[]", 1), "conf/a", "a")
	for b.Loop() {
		if p := Project(b.Context(), r); len(p.Errors) > 0 || len(p.Units) < 57 {
			b.Fatalf("%d units: %q", len(p.Units), p.Errors)
		}
	}
}

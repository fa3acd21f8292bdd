package convert

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func TestUnreadExtensionsAreNamed(t *testing.T) {
	const socket = "volumes: ['/var/run/docker.sock:/var/run/docker.sock']"
	fill := strings.NewReplacer("X", "x-cluster: {UpdateSettle: 5}").Replace
	for text, want := range map[string]string{
		"    X": "",
		"    volumes: ['data:/d']\nvolumes: {data: {X}}":                                 "",
		"  db: {image: a, profiles: [p], volumes: ['data:/d'], X}\nvolumes: {data: {X}}": "",
		"x-cluster: &a {Backup: daily}\nx-other: *a":                                     "",
		"X":                                  "x-cluster",
		"include: [top.yaml]":                "x-cluster",
		"volumes: {data: {X}}":               "volumes.data.",
		"networks: {default: {X}}":           "networks.default.",
		"secrets: {a: {environment: PW, X}}": "secrets.a.",
		"configs: {a: {content: a, X}}":      "configs.a.",
		"  proxy: {image: traefik, " + socket + ", X}":           "services.proxy.",
		"    volumes: [{type: volume, target: /d, X}]":           "services.web.volumes.0.",
		"    volumes: [{type: volume, target: /d, volume: {X}}]": "services.web.volumes.0.volume.",
		"    deploy: {X}":                                                         "services.web.deploy.",
		"    deploy: {resources: {limits: {X}}}":                                  "services.web.deploy.resources.limits.",
		"    extends: {file: base.yaml, service: base}":                           "services.web.deploy.",
		"    ports: [{target: 81, X}]":                                            "services.web.ports.0.",
		"    healthcheck: {test: a, X}":                                           "services.web.healthcheck.",
		"    build: {context: ., X}":                                              "services.web.build.",
		"    networks: {default: {X}}":                                            "services.web.networks.default.",
		"    ulimits: {nofile: {soft: 1, hard: 2, X}}":                            "services.web.ulimits.nofile.",
		"    secrets: [{source: a, X}]\nsecrets: {a: {environment: PW}}":          "services.web.secrets.0.",
		"    depends_on: {db: {condition: service_started, X}}\n  db: {image: a}": "services.web.depends_on.db.",
	} {
		p := converted(t, web+fill(text), "Dockerfile", "FROM a",
			"base.yaml", fill("services: {base: {deploy: {X}}}"), "top.yaml", fill("X\nservices: {db: {image: a}}"))
		got := strings.Join(unreadKeys(p), "")
		if strings.HasSuffix(want, ".") {
			want += extension
		}
		if got != want || len(p.Errors) != len(unreadKeys(p)) {
			t.Errorf("%s: got %q, want %q:\n%s", text, got, want, messages(p))
		}
	}
}

func TestMisspeltExtensionIsUnread(t *testing.T) {
	for _, text := range []string{
		"    x-Cluster: {UpdateSettle: 5}",
		"    volumes: ['data:/d']\n  db: {image: a, volumes: ['data:/d']}\nvolumes: {data: {x-clusterd: {Backup: daily}}}",
	} {
		if p := converted(t, web+text); len(unreadKeys(p)) != 1 {
			t.Errorf("%s: got %v:\n%s", text, unreadKeys(p), messages(p))
		}
	}
}

func unreadKeys(p *compose.Project) (keys []string) {
	for _, e := range p.Errors {
		if place, _, isUnread := strings.Cut(e, ": nothing reads it"); isUnread {
			keys = append(keys, place[strings.LastIndex(place, " ")+1:])
		}
	}
	return keys
}

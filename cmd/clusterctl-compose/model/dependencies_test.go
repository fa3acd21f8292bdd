package model

import (
	"fmt"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

// This graph has 2^60 paths, so a search along each would never end.
func TestLadderOfDependencies(t *testing.T) {
	const rung = "  a%[1]d: {image: x, depends_on: [a%[2]d, b%[2]d]}\n  b%[1]d: {image: x, links: [a%[2]d, b%[2]d]}\n"
	m, err := load(t, "services:\n  a0: {image: x}\n  b0: {image: x}\n"+repeated(60, rung))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a60", "b60"} {
		if got := m.Services[name].DependsOn; len(got) != 2 || !got["b59"].Required {
			t.Errorf("%s depends on %v", name, got)
		}
	}
}

func TestBadDependencies(t *testing.T) {
	for text, want := range map[string]string{
		"depends_on: [web]": "dependency cycle detected: web -> web",
		"depends_on: [db]\n  db: {image: x, links: [web]}\n  a: {image: x, depends_on: [db]}": "dependency cycle detected: db -> web -> db",
		"depends_on: [db]": `service "web" depends on undefined service "db"`,
		"depends_on: [db]\n  db: {image: x, profiles: [tools]}":           `service "web" depends on undefined service "db"`,
		"depends_on: {db: {condition: service_started, required: false}}": `service "web" depends on undefined service "db"`,
	} {
		if _, err := load(t, web+"    "+text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestDependenciesOfOtherProfiles(t *testing.T) {
	m, err := load(t, web+`    depends_on: {db: {condition: service_started, required: false}}
  db: {image: x, profiles: [tools], depends_on: {web: {condition: service_healthy, restart: true, x-note: a}}}`)
	if err != nil {
		t.Fatal(err)
	}
	if got := m.DisabledServices["db"].DependsOn["web"]; got.Condition != types.ServiceConditionHealthy || !got.Restart {
		t.Errorf("db depends on web with %+v", got)
	}
}

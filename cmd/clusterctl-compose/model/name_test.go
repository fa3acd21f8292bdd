package model

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func TestProjectName(t *testing.T) {
	for _, tt := range []struct{ flag, env, text, want string }{
		{"", "", "", "myshop"},
		{"", "N=b", "name: a$N\n", "ab"},
		{"", "COMPOSE_PROJECT_NAME=b", "name: a\n", "b"},
		{"c", "COMPOSE_PROJECT_NAME=b", "name: a\n", "c"},
	} {
		if _, err := load(t, web, "My.Shop/compose.yaml", tt.text+web+"    user: $COMPOSE_PROJECT_NAME", "My.Shop/.env", tt.env); err != nil {
			t.Fatal(err)
		}
		m, err := Load(t.Context(), compose.Request{Files: []string{"My.Shop/compose.yaml"}, Name: tt.flag})
		if err != nil {
			t.Fatal(err)
		}
		if variable := m.Services["web"].User; m.Name != tt.want || variable != tt.want {
			t.Errorf("%+v: the name is %s, and its variable %s", tt, m.Name, variable)
		}
	}
}

func TestProfilesOfTheEnvFile(t *testing.T) {
	m, err := load(t, web+repeated(3, "  s%d: {image: x, profiles: [p%d]}\n"), ".env", "COMPOSE_PROFILES=p0, p2")
	if err != nil {
		t.Fatal(err)
	}
	if got := m.ServiceNames(); !slices.Equal(got, []string{"s1", "s3", "web"}) {
		t.Errorf("got %v", got)
	}
}

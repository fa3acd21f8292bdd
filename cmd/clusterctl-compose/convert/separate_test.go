package convert

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func TestACopySharesNoNameWithItsOriginal(t *testing.T) {
	const file = `
services:
  db: {image: a, container_name: pg, hostname: Box, networks: {default: {}, all: {aliases: [sql, sql.example]}}}
  Cache: {image: a, profiles: [big], container_name: redis, networks: {default: null, all: {aliases: [kv]}}}
networks: {all: {external: true}}
`
	for separate, leftOut := range map[bool]string{false: "", true: "cache kv redis"} {
		request := requestFor(t, file)
		request.Name, request.Separate = "s", separate
		p := Project(t.Context(), request)
		if got := strings.Join(p.LeftOut, " "); got != leftOut || len(p.Errors) > 0 {
			t.Fatalf("separate %v: left out %q; %v", separate, got, p.Errors)
		}
		db := p.Units[slices.IndexFunc(p.Units, func(u compose.Unit) bool { return u.Service == "db" })]
		loaded, err := container.Load("s-db.service", db.Text)
		if err != nil {
			t.Fatal(err)
		}
		has := func(network unit.Network, name string) bool {
			return slices.ContainsFunc(loaded.File.Memberships("s-db.service")[network], func(s unit.ServiceName) bool { return s.Name == name })
		}
		for _, name := range []string{"db", "pg", "box", "sql", "sql.example"} {
			if has("all.network", name) == separate || separate && !has("all.network", "s-"+name) {
				t.Errorf("separate %v: %s on the shared network:\n%s", separate, name, db.Text)
			}
		}
		for _, name := range []string{"db", "pg", "box"} {
			if !has("s_default.network", name) {
				t.Errorf("separate %v: its own network lacks %s", separate, name)
			}
		}
	}
}

package composed

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestScalingRestartsNoDependent(t *testing.T) {
	const section = "[X-Compose]\nService=app\n"
	file := func(after, rest string) *unit.File {
		f, err := unit.Parse("p-app.service", []byte("[Unit]\nAfter="+strings.ReplaceAll(after, " ", ".service\nAfter=")+".service\n"+rest))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	for _, c := range []struct {
		before, after string
		same          bool
	}{
		{"p-db", "p-db p-db-2 p-db-3", true},
		{"p-db@1 p-db@2 p-web", "p-db@1 p-web", true},
		{"p-db", "p-db p-db2", false},
		{"p-db", "p-db p-web", false},
		{"p-db-1", "p-db-2", false},
	} {
		for _, had := range []string{section, ""} {
			if a, b := file(c.before, had), file(c.after, section); a.SameOnMachine(b) != c.same || b.SameOnMachine(a) != c.same {
				t.Errorf("%+v does not hold for a unit with %q", c, had)
			}
		}
		if file(c.before, "").SameOnMachine(file(c.after, "")) {
			t.Errorf("%+v: a plain unit does not restart", c)
		}
	}
}

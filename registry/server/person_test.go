package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestOnlyRootMayNameAPerson(t *testing.T) {
	root := control.Caller{Local: true, ID: pki.Identity{Name: "root"}}
	for _, c := range []struct {
		name         string
		caller       control.Caller
		header, want string
	}{
		{"root", root, "zo%C3%AB%40laptop", "zoë@laptop"},
		{"a client that names nobody", root, "", "root"},
		{"an account", control.Caller{Local: true, UID: 1000, ID: pki.Identity{Name: "bob"}}, "ann@laptop", "bob"},
		{"a certificate", control.Caller{ID: pki.Identity{Name: "ci"}}, "ann@laptop", "ci"},
		{"the engine's name", root, "engine", "root"},
		{"a control character", root, "ann@%1B", "root"},
		{"no UTF-8", root, "ann@%FF", "root"},
		{"too long", root, strings.Repeat("@", 129), "root"},
	} {
		got := withPerson(c.caller, http.Header{api.HeaderPerson: {c.header}})
		if got.Author() != c.want || got.ID != c.caller.ID {
			t.Errorf("%s: got %s as %v, want %s", c.name, got.Author(), got.ID, c.want)
		}
	}
}

package server

import (
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
)

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)

// served yields each call of a server with each path that it has, sorted by path.
func served(s *Server) iter.Seq2[string, api.Spec] {
	return func(yield func(string, api.Spec) bool) {
		all := byPath(s.table)
		for _, path := range slices.Sorted(maps.Keys(all)) {
			for _, i := range all[path] {
				if !yield(path, s.table[i].Spec) {
					return
				}
			}
		}
	}
}

// bareServer is a server without a registry or listeners.
func bareServer() (*Server, error) { return New(Config{Log: slog.New(slog.DiscardHandler)}) }

// The access test believes the declarations, so this one keeps them from changing unnoticed.
// A new call needs no line if only admins may make it, and it is a GET or is logged.
func TestRolesOfCallsAreAsRecorded(t *testing.T) {
	const file = "testdata/roles.txt"
	s, err := bareServer()
	must(t, err)
	lines, all := map[string]api.Spec{}, ""
	for path, call := range served(s) {
		line := fmt.Sprintf("%s %s: %s\n", call.Method, path, call.Allow)
		if call.Audit != "" {
			line = strings.Replace(line, "\n", "; logged\n", 1)
		}
		lines[line], all = call, all+line
	}
	if golden.Updating() {
		must(t, os.WriteFile(file, []byte(all), 0o644))
	}
	recorded, err := os.ReadFile(file)
	must(t, err)
	for line := range strings.Lines(string(recorded)) {
		if _, same := lines[line]; !same {
			t.Errorf("this call has changed or is gone; if that is meant, run with -update: %s", line)
		}
		delete(lines, line)
	}
	for line, call := range lines {
		if call.Allow != api.ForAdmins || call.Method != http.MethodGet && call.Audit == "" {
			t.Errorf("this call is new, and is not only for admins or not logged; if that is meant, run with -update: %s", line)
		}
	}
}

func TestDeclarationsAreSound(t *testing.T) {
	s, err := bareServer()
	must(t, err)
	declared := map[string]bool{}
	for path, call := range served(s) {
		name := call.Method + " " + path
		switch {
		case declared[name]:
			t.Errorf("%s has two routes", name)
		case call.Summary == "" || call.Allow == 0:
			t.Errorf("%s needs a Summary and an Allow", name)
		case call.Audit != "" && call.Allow.Has(pki.Viewer) && call.Path != accesscalls.LoginLinkCall.Path: // a link has only its maker's rights
			t.Errorf("%s: a viewer may call it, though it changes something", name)
		}
		declared[name] = true
	}
	doc, err := openapi3.NewLoader().LoadFromData(describe("test", s.table))
	if err == nil {
		err = doc.Validate(t.Context())
	}
	if err != nil {
		t.Error(err)
	}
}

// A call is admitted by the server's table, and answered by the route of the same index.
func TestControlMachineHasTheSameRoutes(t *testing.T) {
	s := newRig(t).server
	if !slices.EqualFunc(s.table, s.control.Load().routes, func(a, b handler.Route) bool { return a.Spec == b.Spec }) {
		t.Error("the routes depend on the Control")
	}
}

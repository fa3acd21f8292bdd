package main

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
)

func TestOperatorHasNoDefaultRole(t *testing.T) {
	data, id := t.TempDir(), &identity.Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
	id.Bootstrap = true // clusterd has not run since init, so every name is new
	must(t, identity.WriteAuthorities(identity.PKI(data), id, time.Now()))
	must(t, identity.Write(data, id))
	t.Chdir(t.TempDir())
	check := func(when, withoutRole, withRole string) {
		for args, want := range map[string]int{withoutRole: 2, withRole + " --role admin": 0} {
			var out strings.Builder
			argv := append([]string{"operator", "--data-dir", data, "--run-dir", data}, strings.Fields(args)...)
			code := run(argv, &out, &out)
			if code != want || strings.Contains(out.String(), "add --role") != (want != 0) {
				t.Errorf("operator %s, %s: exit %d: %s", args, when, code, &out)
			}
		}
	}
	check("in a new cluster", "ada", "bob")

	id.APIs = []string{"127.0.0.1:7421"} // it has run, and doesn't answer now
	must(t, identity.Write(data, id))
	check("without the cluster store", "ci", "eve")
}

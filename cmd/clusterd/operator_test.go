package main

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
)

func TestOperatorSaysThatAdminIsTheDefault(t *testing.T) {
	data, id := t.TempDir(), &identity.Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
	id.Bootstrap = true // clusterd has not run since init, so every name is new
	must(t, identity.WriteAuthorities(identity.PKI(data), id, time.Now()))
	must(t, identity.Write(data, id))
	t.Chdir(t.TempDir())
	for args, noted := range map[string]bool{"ada": true, "bob --role admin": false} {
		var stdout, stderr strings.Builder
		code := run(append([]string{"operator", "--data-dir", data, "--run-dir", data}, strings.Fields(args)...), &stdout, &stderr)
		if code != 0 || strings.Contains(stderr.String(), "is an admin, the default") != noted {
			t.Errorf("operator %s: exit %d: %s", args, code, &stderr)
		}
	}

	id.APIs = []string{"127.0.0.1:7421"} // it has run, and doesn't answer now
	must(t, identity.Write(data, id))
	for args, warns := range map[string]bool{"ci": true, "eve --role admin": false} {
		var out strings.Builder
		argv := append([]string{"operator", "--data-dir", data, "--run-dir", data}, strings.Fields(args)...)
		if code := run(argv, &out, &out); code != 0 || strings.Contains(out.String(), "warning:") != warns {
			t.Errorf("operator %s without the registry: exit %d: %s", args, code, &out)
		}
	}
}

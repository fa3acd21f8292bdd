package main

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
)

func TestOperatorSaysThatAdminIsTheDefault(t *testing.T) {
	data, id := t.TempDir(), &identity.Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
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
}

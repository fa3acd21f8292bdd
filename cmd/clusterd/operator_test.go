package main

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestOperatorsCertificate(t *testing.T) {
	cluster, home := node.PkiDir(t.TempDir()), pki.Dir{Path: t.TempDir()}
	ada := newOperator{cluster: "test", name: "ada", role: pki.Operator, life: 7 * 24 * time.Hour}
	if _, err := writeOperator(cluster, home, ada, time.Now()); err == nil || !strings.Contains(err.Error(), "not a control machine") {
		t.Errorf("without the authority: %v", err)
	}
	must(t, node.WriteAuthorities(cluster, &node.Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}, time.Now()))
	_, err := writeOperator(cluster, home, ada, time.Now())
	must(t, err)
	credentials, err := pki.ReadCredentials(home.File("ada-ca.crt"), home.File("ada.crt"), home.File("ada.key"))
	must(t, err)
	if id := credentials.Identity(); id != (pki.Identity{Cluster: "test", Role: pki.Operator, Name: "ada"}) {
		t.Errorf("the certificate says %v", id)
	}
	if left := time.Until(credentials.Certificate().NotAfter); left < 6*24*time.Hour || left > 7*24*time.Hour {
		t.Errorf("the certificate ends in %v", left)
	}
	if _, err := writeOperator(cluster, home, ada, time.Now()); err == nil || !strings.Contains(err.Error(), "ada.crt") {
		t.Errorf("once more: %v", err)
	}
	bad := []newOperator{{name: "ada", role: "root", life: ada.life}, {name: "ada", role: pki.Machine, life: ada.life}, {name: "ada", role: pki.Viewer}, {name: "ada", role: pki.Viewer, life: -ada.life}}
	for _, name := range []string{"", "../ada", ".ada", "-h", "ada lovelace", strings.Repeat("a", 65)} {
		bad = append(bad, newOperator{name: name, role: pki.Viewer, life: ada.life})
	}
	for _, o := range bad {
		if err := o.check(); err == nil {
			t.Errorf("%+v is taken", o)
		}
	}
}

func TestOperatorSaysThatAdminIsTheDefault(t *testing.T) {
	data, id := t.TempDir(), &node.Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}
	must(t, node.WriteAuthorities(node.PkiDir(data), id, time.Now()))
	must(t, node.WriteIdentity(data, id))
	t.Chdir(t.TempDir())
	for args, noted := range map[string]bool{"ada": true, "bob --role admin": false} {
		var stdout, stderr strings.Builder
		code := run(append([]string{"operator", "--data-dir", data, "--run-dir", data}, strings.Fields(args)...), &stdout, &stderr)
		if code != 0 || strings.Contains(stderr.String(), "is an admin, the default") != noted {
			t.Errorf("operator %s: exit %d: %s", args, code, &stderr)
		}
	}
}

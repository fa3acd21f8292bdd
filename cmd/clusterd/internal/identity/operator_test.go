package identity

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestOperatorsCertificate(t *testing.T) {
	cluster, home := PKI(t.TempDir()), pki.Dir{Path: t.TempDir()}
	ada := Operator{Cluster: "test", Name: "ada", Role: pki.Operator, Lifetime: 7 * 24 * time.Hour}
	if _, err := WriteOperator(cluster, home, ada, time.Now()); !golden.Matches(t, err, "not-control-machine") {
		t.Errorf("without the authority: %v", err)
	}
	must(t, WriteAuthorities(cluster, &Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Address: "127.0.0.1"}, time.Now()))
	_, err := WriteOperator(cluster, home, ada, time.Now())
	must(t, err)
	credentials, err := pki.ReadCredentials(home.File("ada-ca.crt"), home.File("ada.crt"), home.File("ada.key"))
	must(t, err)
	if id := credentials.Identity(); id != (pki.Identity{Cluster: "test", Role: pki.Operator, Name: "ada"}) {
		t.Errorf("the certificate says %v", id)
	}
	if left := time.Until(credentials.Certificate().NotAfter); left < 6*24*time.Hour || left > 7*24*time.Hour {
		t.Errorf("the certificate ends in %v", left)
	}
	if _, err := WriteOperator(cluster, home, ada, time.Now()); err == nil || !strings.Contains(err.Error(), "ada.crt") {
		t.Errorf("once more: %v", err)
	}
	bad := []Operator{{Name: "ada", Role: "root", Lifetime: ada.Lifetime}, {Name: "ada", Role: pki.Machine, Lifetime: ada.Lifetime}, {Name: "ada", Role: pki.Viewer}, {Name: "ada", Role: pki.Viewer, Lifetime: -ada.Lifetime}}
	for _, name := range []string{"", "../ada", ".ada", "-h", "ada lovelace", strings.Repeat("a", 65)} {
		bad = append(bad, Operator{Name: name, Role: pki.Viewer, Lifetime: ada.Lifetime})
	}
	for _, sets := range [][]string{nil, {""}, {"shop", "a/b"}, {"*"}, make([]string, pki.SetsMax+1)} {
		bad = append(bad, Operator{Name: "ci", Role: pki.Deployer, Sets: sets, Lifetime: ada.Lifetime})
	}
	bad = append(bad, Operator{Name: "ci", Role: pki.Admin, Sets: []string{"shop"}, Lifetime: ada.Lifetime})
	for _, o := range bad {
		if err := o.Check(); err == nil {
			t.Errorf("%+v is taken", o)
		}
	}
}

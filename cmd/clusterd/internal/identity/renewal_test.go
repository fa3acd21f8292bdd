package identity

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestRenewalKeepsTheRights(t *testing.T) {
	had := func(role, state string, sets ...string) api.Operator {
		return api.Operator{Role: role, State: state, Sets: sets}
	}
	of := func(all ...api.Operator) History { return History{Listed: all} }
	deployer := had("deployer", "expired", "shop")
	silent := History{Err: errors.New("no answer")}
	for _, tt := range []struct {
		name    string
		history History
		given   Operator
		want    string
	}{
		{"a new name", of(), Operator{}, " []"},
		{"an expired deployer", of(deployer), Operator{}, "deployer [shop]"},
		{"with its role", of(deployer), Operator{Role: pki.Deployer}, "deployer [shop]"},
		{"with other sets", of(deployer), Operator{Sets: []string{"blog"}}, "deployer [blog]"},
		{"with another role", of(deployer), Operator{Role: pki.Viewer}, "viewer []"},
		{"an admin", of(had("admin", "valid")), Operator{}, "admin []"},
		{"a demoted admin", of(had("viewer", "valid"), had("admin", "valid")), Operator{}, "viewer []"},
		{"a mistake that was revoked", of(had("admin", "revoked"), deployer), Operator{}, "deployer [shop]"},
		{"a revoked viewer", of(had("viewer", "revoked")), Operator{}, "viewer []"},
		{"a revoked admin", of(had("admin", "revoked")), Operator{}, "admin []"},
		{"a revoked name", of(had("", "revoked")), Operator{}, " []"},
		{"without the cluster store", silent, Operator{}, " []"},
		{"a repair without the cluster store", silent, Operator{Role: pki.Admin}, "admin []"},
	} {
		o, _ := tt.history.Complete(tt.given)
		if got := fmt.Sprint(o.Role, " ", o.Sets); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// Without a clusterd, the files of the last certificate say what its rights were.
func TestRenewalWhereTheFilesAre(t *testing.T) {
	cluster := PKI(t.TempDir())
	home := pki.Dir{Path: t.TempDir()}
	now := time.Now()
	must(t, WriteAuthorities(cluster, &Identity{Cluster: "test", Machine: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"}, now))
	ci := Operator{Cluster: "test", Name: "ci", Role: pki.Deployer, Sets: []string{"shop"}, Lifetime: pki.Validity}
	_, err := WriteOperator(cluster, home, ci, now)
	must(t, err)
	history := AskHistory(t.Context(), home.File("no.sock"), home, ci)
	if o, isKept := history.Complete(Operator{}); !isKept || fmt.Sprint(o.Role, o.Sets) != "deployer[shop]" {
		t.Errorf("got %+v", o)
	}
	if history.MayReplace(cluster, now) || !history.MayReplace(cluster, now.Add(pki.Validity-time.Hour)) {
		t.Error("files are to be replaced only near their end")
	}
	ci.Cluster = "another"
	if AskHistory(t.Context(), home.File("no.sock"), home, ci).MayReplace(cluster, now.Add(pki.Validity)) {
		t.Error("the files of another cluster are replaced")
	}
}

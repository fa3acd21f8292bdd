package server

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestDeployerIsListedExpiresAndIsRevoked(t *testing.T) {
	r := newRig(t)
	credentials := r.deployerCredentials("shop-staging", "shop", "shop")
	ci := r.dial("https://"+r.tcp, credentials.ClientTLS())
	version := func() error { _, err := api.VersionCall.Do(r.ctx, ci, api.None{}); return err }
	must(t, version())
	must(t, r.client.NoteOperator(r.ctx, api.OperatorMade{Certificate: pki.EncodeCertificate(credentials.Certificate())}))
	list, err := r.client.Operators(r.ctx)
	must(t, err)
	if o := list.Operators[0]; o.Role != "deployer" || !slices.Equal(o.Sets, []string{"shop", "shop-staging"}) {
		t.Errorf("listed as %+v", o)
	}
	r.clock.move(pki.Validity + time.Hour)
	if err := version(); api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "expired") {
		t.Errorf("after a year: %v", err)
	}
	r.clock.move(-pki.Validity - time.Hour)
	_, err = r.client.RevokeOperator(r.ctx, "ci")
	must(t, err)
	if err := version(); api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "revoked") {
		t.Errorf("after the revocation: %v", err)
	}
}

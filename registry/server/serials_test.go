package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// listed returns a client whose certificate the cluster knows, and its serial number.
func (r *rig) listed(name string) (*api.Client, string) {
	r.t.Helper()
	credentials := r.credentials(pki.Operator, name)
	client := r.dial("https://"+r.tcp, credentials.ClientTLS())
	_, err := client.Units(r.ctx)
	must(r.t, err)
	return client, credentials.Certificate().SerialNumber.Text(16)
}

func (r *rig) revokeSerial(name, serial string) (accesscalls.Revoked, error) {
	return rpc.Do(api.WithReason(r.ctx, "renewed"), r.client, rpc.At(accesscalls.RevokeCall, name, serial), api.None{})
}

func TestOneCertificateIsRevokedAlone(t *testing.T) {
	r := withPage(t, newRig(t))
	old, serial := r.listed("ann")
	renewed, _ := r.listed("ann")
	oldBrowser := r.logIn(old)
	renewedBrowser := r.logIn(renewed)
	watch := make(chan error, 2)
	go func() {
		for _, err := range old.Watch(r.ctx, "web.service") {
			watch <- err
		}
	}()
	must(t, within(t, "the watch", watch))

	if _, err := r.revokeSerial("bob", serial); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("with another name: %v", err)
	}
	for range 2 {
		if done, err := r.revokeSerial("ann", serial[:8]); err != nil || done.Serial != serial || done.Left != 1 {
			t.Fatalf("revoked: %+v, %v", done, err)
		}
	}
	if err := within(t, "the watch's end", watch); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("an open call: %v", err)
	}
	if _, err := old.Units(r.ctx); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a new call: %v", err)
	}
	list, err := renewed.Operators(r.ctx)
	must(t, err)
	for _, o := range list.Operators {
		if isRevoked := o.State == api.OperatorRevoked && o.RevokedWhy == "renewed"; isRevoked != (o.Serial == serial) {
			t.Errorf("the list has %+v", o)
		}
	}
	if !r.isRefused(oldBrowser) || r.isRefused(renewedBrowser) {
		t.Error("the wrong web session has ended")
	}
}

func TestRevokedSerialsOutliveTheRegistry(t *testing.T) {
	r := newRig(t)
	r.server.Keep = pki.Dir{Path: t.TempDir()}
	old, serial := r.listed("ann")
	_, err := r.revokeSerial("ann", serial)
	must(t, err)
	restarted := &Server{Config: Config{Keep: r.server.Keep, Cluster: testCluster}}
	if err := restarted.loadRevoked(); err != nil || len(restarted.rights.serials) != 1 {
		t.Errorf("after a restart: %v, %v", restarted.rights.serials, err)
	}

	r.write(registry.Op{Delete: registry.Single(registry.OperatorKey("ann"))}) // as in an older backup
	if _, err := old.Units(r.ctx); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("after a restore: %v", err)
	}
	must(t, r.cache.Fresh(r.ctx))
	ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
	defer cancel()
	r.server.control.Load().env.Await(ctx, registry.OperatorKey("ann"), true, 10*time.Second)
	list, err := r.client.Operators(r.ctx)
	must(t, err)
	if len(list.Operators) != 1 || list.Operators[0].State != api.OperatorRevoked {
		t.Errorf("the registry has %+v", list.Operators)
	}
}

func TestEndOfADeployersCertificate(t *testing.T) {
	r := newRig(t)
	const cure = "clusterd operator ci --role deployer --set blog,shop"
	until := func(left time.Duration) *api.Client {
		end := time.Now().Add(left)
		sets := []string{"shop", "blog"}
		cert, key, err := r.authority.NewDeployerCertificate(testCluster, "ci", sets, end.Add(-pki.Validity), end)
		must(t, err)
		credentials, err := pki.NewCredentials(r.authority.CertificatePEM(), cert, key)
		must(t, err)
		return r.dial("https://"+r.tcp, credentials.ClientTLS())
	}
	_, err := until(-time.Hour).Units(r.ctx)
	if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), cure) {
		t.Errorf("an expired one: %v", err)
	}
	if own := attention.OfPeople(r.ctx, until(time.Hour)); len(own) > 0 {
		t.Errorf("a deployer sees %+v", own)
	}
	_, err = until(time.Hour).Units(r.ctx) // which lists it
	must(t, err)
	if found := attention.OfPeople(r.ctx, r.client); len(found) != 1 || !strings.Contains(found[0].Next, cure) {
		t.Errorf("an hour before its end: %+v", found)
	}
	_, err = until(pki.Validity).Units(r.ctx)
	must(t, err)
	if found := attention.OfPeople(r.ctx, r.client); len(found) > 0 {
		t.Errorf("after the renewal: %+v", found)
	}
}

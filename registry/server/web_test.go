package server

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

// pageRig is a cluster with a published page, and the client of that page.
type pageRig struct {
	*rig
	page *api.Client
}

func withPage(t *testing.T, r *rig) pageRig {
	path := filepath.Join(t.TempDir(), "w")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- r.server.ServeSessions(t.Context(), l) }()
	t.Cleanup(func() { must(t, <-served) })
	r.put(registry.IngressKey, &registry.Ingress{})
	r.routed(accesscalls.WebUnit, accesscalls.WebSet, "page.test", nil)
	return pageRig{r, r.dial("unix://"+path, nil)}
}

func (r pageRig) link(person *api.Client) string {
	r.t.Helper()
	link, err := rpc.Do(r.ctx, person, accesscalls.LoginLinkCall, api.None{})
	if err != nil || link.Host != "page.test" {
		r.t.Fatalf("the link is %+v, %v", link, err)
	}
	return link.Code
}

func (r pageRig) redeem(code string) (*api.Client, error) {
	begun, err := rpc.Do(r.ctx, r.page.WithToken(code), accesscalls.BeginSessionCall, api.None{})
	return r.page.WithToken(begun.Token), err
}

func (r pageRig) logIn(person *api.Client) *api.Client {
	r.t.Helper()
	browser, err := r.redeem(r.link(person))
	must(r.t, err)
	return browser
}

func (r pageRig) isRefused(browser *api.Client) bool {
	_, err := rpc.Do(r.ctx, browser, overview.CallerCall, api.None{})
	return api.ExitCode(err) == api.ExitRefused
}

func TestWebLinkWorksOnce(t *testing.T) {
	r := withPage(t, newRig(t))
	ada := r.as(pki.Admin, "ada")
	code := r.link(ada)
	if !r.isRefused(r.page) || !r.isRefused(r.page.WithToken(code)) {
		t.Error("the socket, or a code, gives rights")
	}
	var begun atomic.Int32
	var browsers sync.WaitGroup
	for range 8 {
		browsers.Go(func() {
			if _, err := r.redeem(code); err == nil {
				begun.Add(1)
			} else if api.ExitCode(err) != api.ExitRefused {
				t.Error(err)
			}
		})
	}
	if browsers.Wait(); begun.Load() != 1 {
		t.Errorf("one link has begun %d sessions", begun.Load())
	}
	late := r.link(ada)
	must(t, r.cache.Fresh(r.ctx))
	for rec := range r.cache.View().Range(registry.Prefix(registry.TokensPrefix)) {
		staysForever := rec.Lease == 0 && rec.Key != registry.ReceiptKey
		if staysForever || strings.Contains(rec.Key+string(rec.Value)+r.log.String(), late) {
			t.Errorf("%s has no lease, or the code is stored or logged", rec.Key)
		}
	}
	r.clock.move(accesscalls.LoginLinkMinutes * time.Minute)
	if _, err := r.redeem(late); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("an expired link: %v", err)
	}
}

func TestWebLinkOutlastsAnElection(t *testing.T) {
	t.Parallel() // it waits for a while
	r := withPage(t, rigThatWaits(t, 0))
	must(t, r.cache.Fresh(r.ctx))
	r.store.Cut()
	defer time.AfterFunc(freshWait+time.Second/2, r.store.Heal).Stop()
	r.logIn(r.client)
}

func TestWebLinkOnlyToThePage(t *testing.T) {
	for name, change := range map[string]func(pageRig){
		"a unit of another set":     func(r pageRig) { r.routed(accesscalls.WebUnit, "shop", "page.test", nil) },
		"a set that a deployer had": func(r pageRig) { r.put(registry.DeployedKey(accesscalls.WebSet), &registry.Owner{}) },
		"no ingress":                func(r pageRig) { r.write(registry.Op{Delete: registry.Single(registry.IngressKey)}) },
	} {
		r := withPage(t, newRig(t))
		change(r)
		if link, err := rpc.Do(r.ctx, r.client, accesscalls.LoginLinkCall, api.None{}); err != nil ||
			link != (accesscalls.LoginLink{}) {
			t.Errorf("%s gets the link %+v, %v", name, link, err)
		}
	}
	r := withPage(t, newRig(t))
	if _, err := rpc.Do(r.ctx, r.as(pki.Machine, string(machineB)), accesscalls.LoginLinkCall,
		api.None{}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a machine asks for a link: %v", err)
	}
}

func TestWebSessionEnds(t *testing.T) {
	for name, end := range map[string]func(pageRig, *api.Client){
		"revoked": func(r pageRig, _ *api.Client) {
			_, err := r.as(pki.Admin, "boss").RevokeOperator(r.ctx, "ada")
			must(r.t, err)
		},
		"logged out": func(r pageRig, browser *api.Client) {
			must(r.t, rpc.Send(r.ctx, browser, accesscalls.EndSessionCall, api.None{}))
		},
		"renamed": func(r pageRig, _ *api.Client) {
			r.routed(accesscalls.WebUnit, accesscalls.WebSet, "other.test", nil)
		},
		"expired": func(r pageRig, _ *api.Client) {
			r.clock.move(accesscalls.SessionHours * time.Hour)
			r.alive(machineA)
		},
		"published anew": func(r pageRig, _ *api.Client) {
			r.write(registry.Op{Delete: registry.Single(registry.UnitKey(accesscalls.WebUnit))})
			r.routed(accesscalls.WebUnit, accesscalls.WebSet, "page.test", nil)
		},
		"pushed out": func(r pageRig, _ *api.Client) {
			for range 20 {
				r.logIn(r.as(pki.Viewer, "ada"))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := withPage(t, newRig(t))
			browser, other := r.logIn(r.as(pki.Viewer, "ada")), r.logIn(r.as(pki.Viewer, "bob"))
			lines := make(chan error, 1000)
			go func() {
				for _, err := range rpc.Lines(r.ctx, browser, overview.ChangesCall, api.None{}, "follow") {
					lines <- err
				}
			}()
			err := within(t, "the first line", lines)
			must(t, err)
			for end(r, browser); err == nil; {
				err = within(t, "the end of the stream", lines)
			}
			if api.ExitCode(err) != api.ExitRefused || !r.isRefused(browser) {
				t.Errorf("the stream ends with %v, or the next call is answered", err)
			}
			if personal := strings.Contains("revoked, logged out, pushed out", name); r.isRefused(other) == personal {
				t.Errorf("another person's session has ended: %v", personal)
			}
		})
	}
}

func TestWebSessionEndsWithCertificate(t *testing.T) {
	r := withPage(t, newRig(t))
	cert, key, err := r.authority.NewCertificateUntil(pki.Identity{Cluster: testCluster, Role: pki.Viewer, Name: "vera"}, nil, time.Now(), time.Now().Add(time.Hour))
	must(t, err)
	credentials, err := pki.NewCredentials(r.authority.CertificatePEM(), cert, key)
	must(t, err)
	browser := r.logIn(r.dial("https://"+r.tcp, credentials.ClientTLS()))
	if r.clock.move(time.Hour); !r.isRefused(browser) {
		t.Error("the session outlives the certificate")
	}
}

func TestWebSessionRights(t *testing.T) {
	r := withPage(t, twoSets(t))
	admin, viewer, deployer := r.logIn(r.as(pki.Admin, "ada")), r.logIn(r.as(pki.Viewer, "vera")), r.logIn(r.deployer("shop"))
	apply := func(browser *api.Client, c api.Change) error {
		_, err := browser.Apply(r.ctx, api.Apply{Changes: []api.Change{c}})
		return err
	}
	restart, yes := api.Change{Name: ownUnit, Restart: true}, true
	for name, try := range map[string]struct {
		err  error
		exit int
	}{
		"an admin restarts":          {apply(admin, restart), 0},
		"an admin drains":            {admin.SetMachine(r.ctx, "alpha", api.SettingsChange{Drain: &yes}), 0},
		"a deployer restarts":        {apply(deployer, restart), 0},
		"an admin keeps a release":   {rpc.Send(r.ctx, admin, monitorcalls.RepairCall, monitorcalls.Repair{Set: "shop"}), 0},
		"a viewer keeps a release":   {rpc.Send(r.ctx, viewer, monitorcalls.RepairCall, monitorcalls.Repair{Set: "shop"}), api.ExitRefused},
		"an admin awaits guards":     {rpc.Send(r.ctx, admin, ingress.ConfirmCall, api.None{}), 0},
		"a viewer restarts":          {apply(viewer, restart), api.ExitRefused},
		"a deployer drains":          {deployer.SetMachine(r.ctx, "alpha", api.SettingsChange{Drain: &yes}), api.ExitRefused},
		"a deployer reads elsewhere": {readUnit(r, deployer, otherUnit), api.ExitUnknown},
		"a viewer reads":             {readUnit(r, viewer, otherUnit), 0},
		"another file":               {apply(admin, api.Change{Name: ownUnit, File: unit.HashOf([]byte(otherText)), Replace: true}), api.ExitRefused},
		"another image":              {apply(admin, api.Change{Name: ownUnit, Images: map[string]string{"a": ""}}), api.ExitRefused},
		"destroy":                    {apply(admin, api.Change{Name: ownUnit, Target: api.TargetGone}), api.ExitRefused},
		"metadata":                   {admin.SetMachine(r.ctx, "alpha", api.SettingsChange{Unset: []string{"a"}}), api.ExitRefused},
		"a new release":              {api.ReleaseCall.At("shop").Send(r.ctx, admin, api.ReleaseRequest{}), api.ExitRefused},
		"another link":               {rpc.Send(r.ctx, admin, accesscalls.LoginLinkCall, api.None{}), api.ExitRefused},
		"a command":                  {api.ExecCall.At(string(ownUnit)).Send(r.ctx, admin, api.Exec{Argv: []string{"id"}}), api.ExitRefused},
		"secrets":                    {api.SecretsCall.Send(r.ctx, admin, api.None{}), api.ExitRefused},
		"a snapshot":                 {api.SnapshotCall.Send(r.ctx, admin, api.None{}), api.ExitRefused},
		"a backup":                   {api.BackupCall.Send(r.ctx, admin, api.None{}), api.ExitRefused},
	} {
		if got := api.ExitCode(try.err); got != try.exit {
			t.Errorf("%s: exit %d, want %d: %v", name, got, try.exit, try.err)
		}
	}
	must(t, apply(r.logIn(r.as(pki.Operator, "otto")), api.Change{Name: ownUnit, Version: 1, File: unit.HashOf([]byte(otherText)), Replace: true}))
	if r.unit(ownUnit).GetFile() != string(unit.HashOf([]byte(ownText))) {
		t.Error("a rollback has brought another file")
	}
	if want := fmt.Sprintf("who=ada role=%s from=web", pki.Operator); strings.Count(r.log.String(), want) != 3 {
		t.Errorf("the audit log lacks %s for the login and two actions:\n%s", want, r.log)
	}
}

func readUnit(r pageRig, browser *api.Client, name unit.Name) error {
	_, err := browser.Unit(r.ctx, name)
	return err
}

func TestChangesSayWhileTheRegistryIsSilent(t *testing.T) {
	t.Parallel() // it waits for heartbeats
	r := impatientRig(t)
	stale := make(chan bool, 1000)
	go func() {
		for change, err := range rpc.Lines(r.ctx, r.client, overview.ChangesCall, api.None{}, "follow") {
			if err == nil {
				stale <- change.Stale
			}
		}
	}()
	if within(t, "the first line", stale) {
		t.Error("the first line is stale")
	}
	for r.store.Cut(); !within(t, "a stale line", stale); {
	}
	for r.store.Heal(); within(t, "a line that is not stale", stale); {
	}
}

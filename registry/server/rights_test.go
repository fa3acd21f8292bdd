package server

import (
	"context"
	"errors"
	"io"
	"os"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// within waits for what ch brings, for as long as a revocation may take on a busy host.
func within[T any](t *testing.T, what string, ch <-chan T) T {
	t.Helper()
	select {
	case got := <-ch:
		return got
	case <-time.After(5 * time.Second):
		t.Fatalf("%s: nothing after five seconds", what)
		panic("unreachable")
	}
}

func TestRevokedOnOpenConnections(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "launched", "web.service")
	r.assign(machineA, "web.service", registry.Target_LAUNCHED)
	type opened struct {
		client  *api.Client
		journal chan error
		watch   chan error
		begun   chan bool
	}
	open := func(name string) opened {
		o := opened{client: r.as(pki.Operator, name), journal: make(chan error, 1), watch: make(chan error, 1), begun: make(chan bool, 1)}
		if _, err := o.client.Units(r.ctx); err != nil {
			t.Fatal(err)
		}
		lines, journal := io.Pipe()
		go func() {
			o.journal <- o.client.Journal(r.ctx, "web.service", "", api.JournalOptions{Follow: true}, journal)
			journal.Close()
		}()
		_, err := lines.Read(make([]byte, 1)) // the call has begun
		must(t, err)
		go io.Copy(io.Discard, lines)
		go func() {
			for _, err := range o.client.Watch(r.ctx, "web.service") {
				if err != nil {
					o.watch <- err
					return
				}
				o.begun <- true
			}
		}()
		within(t, "a watch of "+name, o.begun)
		return o
	}
	ann, bob := open("ann"), open("bob")
	done, err := r.client.RevokeOperator(api.WithReason(r.ctx, "left us"), "ann")
	if err != nil || done.Ended != 1 {
		t.Fatalf("revoked: %+v, %v", done, err)
	}
	for what, err := range map[string]error{"journal": within(t, "journal", ann.journal), "watch": within(t, "watch", ann.watch)} {
		if api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "certificate-of-was-revoked ann") {
			t.Errorf("%s of a person without rights: exit %d, %v", what, api.ExitCode(err), err)
		}
	}
	if _, err := ann.client.Units(r.ctx); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a call on a connection from before: %v", err)
	}
	if _, err := bob.client.Units(r.ctx); err != nil {
		t.Errorf("somebody else: %v", err)
	}
	select {
	case err := <-bob.journal:
		t.Errorf("somebody else's journal ended: %v", err)
	case err := <-bob.watch:
		t.Errorf("somebody else's watch ended: %v", err)
	default:
	}
}

// A person's rights end with the certificate, also in the middle of a call.
func TestExpiredOnAnOpenConnection(t *testing.T) {
	t.Parallel() // it waits for the certificate to expire
	r := newRig(t)
	cert, key, err := r.authority.NewCertificateUntil(pki.Identity{Cluster: testCluster, Role: pki.Viewer, Name: "vera"}, nil, time.Now(), time.Now().Add(5*time.Second))
	must(t, err)
	credentials, err := pki.NewCredentials(r.authority.CertificatePEM(), cert, key)
	must(t, err)
	client := r.dial("https://"+r.tcp, credentials.ClientTLS())
	for _, err := range client.Watch(r.ctx, "web.service") {
		if err == nil {
			continue
		}
		if api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "ended-on") {
			t.Errorf("exit %d, %v", api.ExitCode(err), err)
		}
	}
}

func TestOperatorsAreListed(t *testing.T) {
	r := newRig(t)
	list := func() string {
		t.Helper()
		all, err := r.client.Operators(r.ctx)
		must(t, err)
		var lines []string
		for _, o := range all.Operators {
			lines = append(lines, strings.TrimSpace(strings.Join([]string{o.Name, o.Role, o.State, o.MadeBy, o.RevokedWhy}, " ")))
		}
		return strings.Join(lines, "; ")
	}
	// A certificate that was made without the registry is known once it is used.
	if _, err := r.as(pki.Admin, "ann").Units(r.ctx); err != nil {
		t.Fatal(err)
	}
	made, _, err := r.authority.NewCertificate(pki.Identity{Cluster: testCluster, Role: pki.Viewer, Name: "vera"}, nil, time.Now())
	must(t, err)
	must(t, r.as(pki.Admin, "ann").NoteOperator(r.ctx, api.OperatorMade{Certificate: made}))
	if got, want := list(), "ann admin valid; ann admin valid; vera viewer valid ann"; got != want {
		t.Errorf("list is %q, want %q", got, want)
	}
	if done, err := r.client.RevokeOperator(api.WithReason(r.ctx, "schlüssel verloren"), "ann"); err != nil || done.Ended != 2 {
		t.Errorf("revoked: %+v, %v", done, err)
	}
	if done, err := r.client.RevokeOperator(r.ctx, "eve"); err != nil || done.Ended != 0 {
		t.Errorf("a name without certificates: %+v, %v", done, err)
	}
	if got, want := list(), "ann admin revoked  schlüssel verloren; ann admin revoked  schlüssel verloren; eve  revoked; vera viewer valid ann"; got != want {
		t.Errorf("list is %q, want %q", got, want)
	}
}

// What a machine knew is known after its restart without a registry, and written into a
// registry that has lost it.
func TestRevocationsOutliveTheRegistry(t *testing.T) {
	r := newRig(t)
	credentials := r.credentials(pki.Viewer, "vera")
	keep := pki.Dir{Path: t.TempDir()}
	r.server.Keep = keep
	if _, err := r.client.RevokeOperator(r.ctx, "vera"); err != nil {
		t.Fatal(err)
	}
	other := newRig(t)
	kept, err := keep.ReadRevoked(pki.RevokedNames, testCluster)
	if err != nil || !kept.Has("vera", credentials.Certificate()) {
		t.Fatalf("kept: %v, %v", kept, err)
	}
	if foreign, err := keep.ReadRevoked(pki.RevokedNames, "another"); err != nil || len(foreign) > 0 {
		t.Errorf("in another cluster: %v, %v", foreign, err)
	}
	other.server.learnRevoked(kept)
	other.put(registry.PendingKey("x.service"), &registry.Pending{}) // any change
	ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
	defer cancel()
	for {
		changed := other.cache.Changed()
		if _, there := other.cache.Get(registry.OperatorKey("vera")); there {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			t.Fatal(errors.New("the cluster store doesn't have the revocation again"))
		}
	}
}

// The machine that revokes knows of it before its copy of the registry does.
func TestLaggingCopyRewritesNoRevocation(t *testing.T) {
	r := newRig(t)
	before := r.cache.View()
	_, err := r.client.RevokeOperator(api.WithReason(r.ctx, "laptop stolen"), "vera")
	must(t, err)
	if !r.server.restoreRevocations(r.ctx, r.server.control.Load(), before) {
		t.Error("the revocation counts as lost")
	}
	all, err := r.client.Operators(r.ctx)
	must(t, err)
	if len(all.Operators) != 1 || all.Operators[0].RevokedWhy != "laptop stolen" {
		t.Errorf("the list is %+v", all.Operators)
	}
}

// safeText is what several goroutines write.
type safeText struct {
	mu sync.Mutex
	strings.Builder
}

func (t *safeText) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Builder.Write(p)
}

func (t *safeText) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Builder.String()
}

func TestJournalSaysWhoChangedWhatAndWhy(t *testing.T) {
	needs.Root(t)
	r := newRig(t)
	ann, why := r.as(pki.Operator, "ann"), api.WithReason(r.ctx, "a new disk")
	a := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf([]byte(web)): []byte(web)}, Why: "first try",
		Changes: []api.Change{{Name: "web.service", File: unit.HashOf([]byte(web)), Target: api.TargetLaunched}, {Name: "db.service", File: unit.HashOf([]byte(web))}}}
	yes := true
	calls := []error{
		func() error { _, err := ann.Apply(r.ctx, a); return err }(),
		ann.SetMachine(why, "alpha", api.SettingsChange{Cordon: &yes}),
		func() error {
			_, err := r.client.SetSecret(r.ctx, "key", api.SecretText{Text: []byte("x"), Why: "begun"})
			return err
		}(),
		func() error {
			_, err := r.client.SetSecret(r.ctx, "key", api.SecretText{Text: []byte("x")})
			return err
		}(), // changes nothing
		func() error { _, err := ann.Units(r.ctx); return err }(),
	}
	must(t, errors.Join(calls...))
	if _, err := ann.CreateToken(r.ctx, api.TokenRequest{}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a token made by an operator: %v", err)
	}
	hash, uid := string(unit.HashOf([]byte(web))), strconv.Itoa(os.Getuid())
	name := uid
	if me, err := user.LookupId(uid); err == nil {
		name = me.Username
	}
	want := `level=INFO msg="unit changed" unit=web.service target=launched file=` + hash + ` who=ann role=operator from=127.0.0.1 why="first try" event=change
level=INFO msg="unit changed" unit=db.service file=` + hash + ` who=ann role=operator from=127.0.0.1 why="first try" event=change
level=INFO msg="machine settings changed" machine=alpha change=cordon who=ann role=operator from=127.0.0.1 why="a new disk" event=change
level=INFO msg="secret set" secret=key revision=1 who=` + name + ` role=admin from=local uid=` + uid + ` why=begun event=change
`
	if got := regexp.MustCompile(`time=\S+ `).ReplaceAllString(r.log.String(), ""); got != want {
		t.Errorf("the journal has\n%s\nwant\n%s", got, want)
	}
}

package server

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

func publishing(image string, ports ...string) string {
	text := "[Container]\nImage=" + image + "\n"
	for _, port := range ports {
		text += "PublishPort=" + port + "\n"
	}
	return text
}

// agreeing applies a change with consent for some subjects.
func (r policyRig) agreeing(subjects api.Subjects, a api.Apply) string {
	done, err := r.client.Apply(api.WithConsent(r.ctx, api.Consent{Subjects: subjects}), a)
	return answered(append(done.Notes, fmt.Sprint("tightens=", done.Tightens)), err)
}

func TestPortOfADatabaseNeedsAnAddress(t *testing.T) {
	r := newPolicyRig(t)
	for text, want := range map[string]string{
		publishing("a", "5432:5432"):              "5 write 127.0.0.1:5432:5432 for the machine itself, or 0.0.0.0:5432:5432",
		publishing("a", "5432"):                   "5 write 127.0.0.1::5432 ",
		publishing("a", "15432:5432"):             "5 PostgreSQL",
		publishing("a", "${PORT}:3306"):           "5 MySQL",
		publishing("a", "127.0.0.1:5432:5432"):    "0",
		publishing("a", "0.0.0.0:5432:5432"):      "0",
		publishing("a", "80:80", "5432:5432/udp"): "0",
	} {
		r.expect(text, r.tries(r.client, shopRuns("db.service", text)), want)
	}
	both := r.tries(r.client, shopRuns("db.service", publishing("a", "5432:5432"), "cache.service",
		publishing("a", "6379:6379")))
	r.expect("the first of two", both, "5 PostgreSQL")
	r.expect("the second of two", both, "5 Redis")
}

// storedOpen gives the cluster a unit as release 0.5 has stored it.
func (r policyRig) storedOpen(name unit.Name, text string) {
	r.mustApplyAll(shopRuns(string(name), text))
	r.editRecord(name, func(u *registry.Unit) { u.ClosesByDefault = false })
}

func TestStoredUnitStaysOpenUntilItsOwnerChooses(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/web\n[X-Cluster]\nRoutePort=81\nRoute=a.s.example allow=192.0.2.0/24\n"
	wide := fronted("shop", "RoutePort=80\nRoute=b.s.example allow=10.0.0.0/8")
	for _, row := range []struct{ text, open, keeping string }{
		{publishing("a", "8080:80"), "8080/tcp, which is open past the firewall", publishing("a", "[::]:8080:80")},
		{plain, "the port behind the access rule of a.s.example", ""},
		{wide, "open to all containers", strings.Replace(wide, "/8", "/8,10.86.0.0/15,10.48.0.0/12", 1)},
	} {
		r := newPolicyRig(t)
		r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Firewall: registry.Firewall_FIREWALL_DENIES})
		r.storedOpen("web.service", row.text)
		open := func() string {
			u, err := r.client.Unit(r.ctx, "web.service")
			return answered([]string{fmt.Sprint(u.OpenAccess)}, err)
		}
		r.expect("status", open(), "0 "+row.open)
		r.expect("a restart", r.agreeing("", onlyChange(api.Change{Name: "web.service", Restart: true})), "0")
		r.expect("status after it", open(), "0 "+row.open)
		next := shopRuns("web.service", "# new\n"+row.text)
		r.expect("a new text", r.agreeing("", next), "5 --unprotect=web")
		if row.keeping != "" {
			r.expect("a file that chooses", r.tries(r.client, shopRuns("web.service", row.keeping)), "0 !closes")
		}
		r.expect("with consent", r.agreeing("web", next), "0")
		r.expect("status at last", open(), "0 []")
	}
}

func TestStoredPortClosesUnaskedWhereNoFirewallIs(t *testing.T) {
	r := newPolicyRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Firewall: registry.Firewall_FIREWALL_ADMITS})
	r.storedOpen("web.service", publishing("a", "8080:80"))
	r.expect("a new text", r.agreeing("", shopRuns("web.service", publishing("b", "8080:80"))), "0")
}

func TestOnlyATighterRuleIsReported(t *testing.T) {
	r := guardedRig(t)
	for _, step := range []struct {
		routes   string
		tightens bool
	}{
		{"a.s.example", false},
		{"a.s.example allow=192.0.2.0/24", true},
		{"a.s.example allow=192.0.2.0/24 port=81", false},
		{"a.s.example allow=192.0.2.0/24,203.0.113.0/24", false},
		{"a.s.example allow=203.0.113.0/24", true},
		{"a.s.example allow=203.0.113.0/24; b.s.example allow=none", false},
	} {
		r.expect(step.routes, r.agreeing("", webRoutes(step.routes)), fmt.Sprint("0 tightens=", step.tightens))
	}
}

func TestRollbackKeepsASecretThatWasSetByHand(t *testing.T) {
	const text = confinedBase + "Secret=db,type=env,target=PW\n"
	for _, row := range []struct {
		isByHand bool
		named    api.Subjects
		want     uint64
	}{{true, "", 2}, {true, "db", 1}, {false, "", 1}} {
		r := newPolicyRig(t)
		r.setSecret("db", "leaked")
		r.mustApplyAll(shopRuns("db.service", text))
		call := map[bool]rpc.Call[api.SecretValues, api.SecretsSet]{true: rpc.Of(api.SetSecretsCall),
			false: rpc.Of(api.StoreSecretsCall)}
		values := api.SecretValues{Secrets: []api.SecretValue{{Name: "db", Text: []byte("new")}}}
		must(t, rpc.Send(r.ctx, r.client, call[row.isByHand], values))
		r.mustApplyAll(shopRuns("db.service", text+"Exec=second\n"))
		r.expect("the rollback", r.agreeing(row.named, onlyChange(api.Change{Name: "db.service", Version: 1})), "0")
		if got := r.unit("db.service").Secrets["db"]; got != row.want {
			t.Errorf("%+v: the unit has revision %d", row, got)
		}
	}
}

func TestViewersGetNoBundledFiles(t *testing.T) {
	r := newRig(t)
	content := []byte("PASSWORD=horse\n")
	env := bundle.File{Path: "app.env", Mode: 0o644, Hash: unit.HashOf(content)}
	text := bundle.Append([]byte("[Container]\nImage=a\nEnvironmentFile=app.env\n"), []bundle.File{env})
	_, err := r.client.Apply(r.ctx, api.Apply{
		Files:   map[unit.Hash][]byte{unit.HashOf(text): text, env.Hash: content},
		Changes: []api.Change{{Name: "web.service", File: unit.HashOf(text)}},
	})
	must(t, err)
	for _, row := range []struct {
		role  pki.Role
		reads bool
	}{{pki.Viewer, false}, {pki.Operator, true}} {
		client := r.as(row.role, string(row.role))
		if _, err := client.File(r.ctx, unit.HashOf(text)); err != nil {
			t.Errorf("%+v: the unit's text: %v", row, err)
		}
		if got, err := client.File(r.ctx, env.Hash); bytes.Equal(got, content) != row.reads {
			t.Errorf("%+v: the file: %q, %v", row, got, err)
		}
		res, err := api.SnapshotCall.Open(r.ctx, client, api.None{})
		must(t, err)
		saved, err := snapshot.Read(res.Body)
		res.Body.Close()
		must(t, err)
		hasContent := func(rec registry.Record) bool { return bytes.Contains(rec.Value, content) }
		if slices.ContainsFunc(saved.Records, hasContent) != row.reads {
			t.Errorf("%+v: the snapshot is wrong", row)
		}
	}
}

func TestAuditLogHasNoArguments(t *testing.T) {
	r := newRig(t)
	r.withB()
	session, err := r.as(pki.Operator, "ann").ExecOn(r.ctx, "beta", api.Exec{Argv: []string{"mysql", "-phorse"}})
	must(t, err)
	session.Close()
	if log := r.log.String(); strings.Contains(log, "horse") || !strings.Contains(log, `command="mysql ..."`) {
		t.Errorf("the audit log:\n%s", log)
	}
}

func TestEarlierTextReopensNothingUnasked(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/web\n[X-Cluster]\nRoutePort=81\nRoute=a.s.example allow=192.0.2.0/24\n"
	const denies = registry.Firewall_FIREWALL_DENIES
	for _, row := range []struct {
		name, stored, next string
		firewall           registry.Firewall
		rollback           string
	}{
		{"a port", publishing("a", "8080:80"), publishing("b", "8080:80"), denies, "5 --unprotect=web"},
		{"another port", publishing("a", "8080:80"), publishing("b", "8081:80"), denies, "5 --unprotect=web"},
		{"a guard", plain, "# new\n" + plain, denies, "5 --unprotect=web"},
		{"a port that stayed open", publishing("a", "8080:80"), publishing("b", "[::]:8080:80"), denies, "0"},
		{"no firewall", publishing("a", "8080:80"), publishing("b", "8080:80"), registry.Firewall_FIREWALL_ADMITS, "0"},
	} {
		r := newPolicyRig(t)
		r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Firewall: row.firewall})
		r.storedOpen("web.service", row.stored)
		r.expect(row.name+": the update", r.agreeing("web", shopRuns("web.service", row.next)), "0")
		back := onlyChange(api.Change{Name: "web.service", Version: 1})
		r.expect(row.name+": a rollback", r.agreeing("", back), row.rollback)
		r.expect(row.name+": the update again", r.agreeing("web", shopRuns("web.service", row.next)), "0")
		r.expect(row.name+": the earlier file", r.agreeing("", shopRuns("web.service", row.stored)), "0")
		if u := r.unit("web.service"); !registry.IsClosed(u, u.File) {
			t.Errorf("%s: applying the earlier file has opened the unit again", row.name)
		}
	}
}

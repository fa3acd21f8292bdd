package server

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/strict"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/snapshot"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// switchStrict sets the switch through the API.
func (r *rig) switchStrict(isStrict bool) {
	r.t.Helper()
	_, err := strict.SetCall.Do(r.ctx, r.client, strict.Switch{Strict: isStrict})
	must(r.t, err)
	must(r.t, r.copy.Fresh(r.ctx))
}

func TestOnlyAnAdminMakesAClusterStrict(t *testing.T) {
	r := newRig(t)
	on := strict.Switch{Strict: true}
	if _, err := strict.SetCall.Do(r.ctx, r.as(pki.Operator, "ann"), on); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("an operator: %v", err)
	}
	r.switchStrict(true)
	if isStrict, err := strict.Is(r.ctx, r.deployer("shop")); err != nil || !isStrict {
		t.Errorf("a deployer hears %v, %v", isStrict, err)
	}
}

func TestStrictClustersPublishOnlyWhatIsAsked(t *testing.T) {
	publishing := func(image string, ports ...string) string {
		text := "[Container]\nImage=" + image + "\n"
		for _, port := range ports {
			text += "PublishPort=" + port + "\n"
		}
		return text
	}
	r := newRig(t)
	r.mustSubmit(publishing("a", "8080:80"), api.TargetLaunched, "old.service")
	r.switchStrict(true)
	for _, row := range []struct {
		about string
		name  unit.Name
		text  string
		exit  int
	}{
		{"no address", "db.service", publishing("a", "5432:5432"), api.ExitRefused},
		{"a free port", "db.service", publishing("a", "5432"), api.ExitRefused},
		{"UDP", "db.service", publishing("a", "53:53/udp"), api.ExitRefused},
		{"all ports", "db.service", "[Service]\nExecStart=/usr/bin/nsrun run --rm -P a\n", api.ExitRefused},
		{"loopback", "db.service", publishing("a", "127.0.0.1:5432:5432"), 0},
		{"everybody, as asked", "web.service", publishing("a", "0.0.0.0:80:80", "[::]:81:81"), 0},
		{"an update keeps its port", "old.service", publishing("b", "8080:80"), 0},
		{"but gets no further one", "old.service", publishing("b", "8080:80", "8081:81"), api.ExitRefused},
		{"it is closed", "old.service", publishing("c"), 0},
		{"an old file does not open it again", "old.service", publishing("b", "8080:80"), api.ExitRefused},
	} {
		hash := unit.HashOf([]byte(row.text))
		_, err := r.client.Apply(r.ctx, api.Apply{
			Files:   map[unit.Hash][]byte{hash: []byte(row.text)},
			Changes: []api.Change{{Name: row.name, File: hash, Target: api.TargetLaunched, Replace: true}},
		})
		if api.ExitCode(err) != row.exit {
			t.Errorf("%s: %v, want exit %d", row.about, err, row.exit)
		}
	}
}

func TestStrictClustersKeepBundledFilesFromViewers(t *testing.T) {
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
		role            pki.Role
		isStrict, reads bool
	}{{pki.Viewer, false, true}, {pki.Viewer, true, false}, {pki.Operator, true, true}} {
		r.switchStrict(row.isStrict)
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

func TestStrictClustersLogNoArguments(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.switchStrict(true)
	session, err := r.as(pki.Operator, "ann").ExecOn(r.ctx, "beta", api.Exec{Argv: []string{"mysql", "-phorse"}})
	must(t, err)
	session.Close()
	if log := r.log.String(); strings.Contains(log, "horse") || !strings.Contains(log, `command="mysql ..."`) {
		t.Errorf("the audit log:\n%s", log)
	}
}

func TestMachinesReadNothingInAStrictCluster(t *testing.T) {
	r := newRig(t)
	r.control.MachinesReadUnset = true
	r.machinesRead(false)
	r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster})
	for isStrict, exit := range map[bool]int{false: 0, true: api.ExitRefused} {
		r.switchStrict(isStrict)
		if _, err := r.as(pki.Machine, string(machineB)).Units(r.ctx); api.ExitCode(err) != exit {
			t.Errorf("strict %v: %v, want exit %d", isStrict, err, exit)
		}
	}
}

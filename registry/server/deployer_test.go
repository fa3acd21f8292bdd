package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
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

const routedAPI = "shop-api.service launched [alpha alive: assigned launched /active/]\n"

func TestDeployerSeesItsOwnSet(t *testing.T) {
	r := twoSets(t)
	r.applyTo("shop", ownUnit, ownText+"Environment=A=b\n")
	ci := r.deployer("shop", "shop-staging")
	list, err := ci.Units(r.ctx)
	must(t, err)
	if got := show(list.Units...); got != routedAPI+"shop-network.service loaded\nshop-web.service launched pending(runs the conflicting another unit) [alpha alive: assigned launched loaded/active/running]\n" {
		t.Errorf("units: %s", got)
	}
	if text, err := ci.File(r.ctx, unit.HashOf([]byte(ownText))); string(text) != ownText {
		t.Errorf("the text of the version before: %q, %v", text, err)
	}
	volumes, err := ci.Volumes(r.ctx)
	must(t, err)
	if v := volumes.Volumes; len(v) != 1 || v[0].Name != "shop-data" || !slices.Equal(v[0].Units, []unit.Name{ownUnit}) {
		t.Errorf("volumes: %+v", v)
	}
	usage, err := ci.Usage(r.ctx)
	must(t, err)
	if len(usage[0].Units) != 1 || usage[0].Memory != 1 {
		t.Errorf("usage: %+v", usage)
	}
	var status strings.Builder
	if _, err := ci.Status(r.ctx, ownUnit, "", &status); err != nil || !strings.HasPrefix(status.String(), "● shop-web.service\n") || !strings.HasSuffix(status.String(), ": shop's line\n") {
		t.Errorf("status: %q, %v", &status, err)
	}
}

// journalFor is the messages and notes that a client gets of a unit.
func (r *rig) journalFor(c *api.Client, name unit.Name) (lines []string) {
	r.t.Helper()
	for e, err := range c.ReadJournal(r.ctx, api.JournalRequest{Units: []string{string(name)}, Lines: -1}) {
		must(r.t, err)
		var fields struct{ MESSAGE string }
		_ = json.Unmarshal(e.JSON, &fields)
		lines = append(lines, fields.MESSAGE+e.Note)
	}
	return lines
}

func TestDeployersJournalBeginsWithItsUnit(t *testing.T) {
	r := twoSets(t)
	r.clock.move(time.Hour) // later versions don't move the beginning
	for i := range registry.VersionsMax + 2 {
		r.applyTo("shop", ownUnit, fmt.Sprintf("%sEnvironment=N=%d\n", ownText, i))
	}
	if got := r.journalFor(r.deployer("shop"), ownUnit); !slices.Equal(got, []string{"shop's line"}) {
		t.Errorf("got %q", got)
	}
}

func TestDeployerDoesNotReachAMachinesOwnUnitByItsName(t *testing.T) {
	r := twoSets(t)
	r.applyTo("shop", "ssh.service", ownText)
	r.put(registry.ObservedKey(machineA, "ssh.service"), &registry.Observed{Incarnation: "boot-" + string(machineA),
		Reason: registry.RefusalReason(registry.RuleNameTaken, "/lib/systemd/system/ssh.service")})
	ci := r.deployer("shop")
	if got := r.journalFor(ci, "ssh.service"); len(got) != 1 || !strings.Contains(got[0], "is loaded on no machine") {
		t.Errorf("journal: %q", got)
	}
	var status strings.Builder
	if exit, _ := ci.Status(r.ctx, "ssh.service", "", &status); exit != api.ExitInactive || !strings.Contains(status.String(), "not loaded on alpha") {
		t.Errorf("status: %d, %q", exit, &status)
	}
}

// Root on an ordinary machine has exactly the rights of the certificate that is installed there.
func TestDeployersCertificateOnAnOrdinaryMachine(t *testing.T) {
	r := twoSets(t)
	r.withoutDefaults([]string{"shop"})
	cert, key, err := r.authority.NewDeployerCertificate(testCluster, "ci", []string{"shop"}, time.Now(), time.Now().Add(time.Hour))
	must(t, err)
	dir := pki.Dir{Path: t.TempDir()}
	must(t, errors.Join(dir.Write("ca.crt", r.authority.CertificatePEM()), dir.Write("operator.crt", cert), dir.Write("operator.key", key)))
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	t.Cleanup(func() { cancel(); running.Wait() })
	_, socket, _ := serve(t, ctx, &running, Config{Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)),
		Forward: Forward{Endpoints: func() []string { return []string{r.tcp} }, CA: dir.File("ca.crt"), Certificate: dir.File("operator.crt"), Key: dir.File("operator.key")}})
	root := r.dial(socket, nil)
	if list, err := root.Units(r.ctx); err != nil || len(list.Units) != 3 || list.Units[1].Name != "shop-network.service" || list.Units[2].Name != ownUnit {
		t.Errorf("units: %v, %v", show(list.Units...), err)
	}
	if _, err := root.ExecOn(r.ctx, machineA, api.Exec{Argv: []string{"id"}}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a program on a machine: %v", err)
	}
}

func TestDeployerGetsNoFileByItsHash(t *testing.T) {
	r := twoSets(t)
	text := ownText + "Environment=PASSWORD=zebra\n"
	r.applyTo("zebra", "zebra-web.service", text)
	ci, hash := r.deployer("shop"), unit.HashOf([]byte(text))
	_, err := ci.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "shop-copy.service", File: hash, Set: "shop"}}})
	if api.ExitCode(err) != api.ExitUsage || !strings.Contains(err.Error(), "is not in the cluster store") {
		t.Errorf("apply: %v", err)
	}
	if _, err := ci.File(r.ctx, hash); api.ExitCode(err) != api.ExitUnknown {
		t.Errorf("read: %v", err)
	}
}

// confinedExecutor says whether it was told to keep a program in a container.
type confinedExecutor struct{ fakeExecutor }

func (confinedExecutor) Exec(_ context.Context, _ unit.Name, e api.Exec, s *api.Session) (int, error) {
	_, err := fmt.Fprint(s.Writer(api.FrameOutput), "confined: ", e.Confined)
	return 0, err
}

func TestDeployerRunsProgramsOnlyInConfinedContainers(t *testing.T) {
	r := twoSets(t)
	r.server.Executor = confinedExecutor{}
	r.reconfigure()
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	t.Cleanup(func() { cancel(); running.Wait() })
	_, _, tcp := serve(t, ctx, &running, Config{Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)),
		Local: fakeLocal{"B"}, Executor: confinedExecutor{}})
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	const plain = "[Service]\nExecStart=/bin/true\n"
	loaded := func(m registry.MachineID, name unit.Name, hash unit.Hash) {
		r.assign(m, name, registry.Target_LAUNCHED)
		r.put(registry.ObservedKey(m, name), &registry.Observed{Active: "active", File: string(hash), Incarnation: "boot-" + string(m)})
	}
	loaded(machineB, ownUnit, unit.HashOf([]byte(ownText)))
	r.applyTo("shop", "plain.service", plain)
	r.applyTo("shop", "wide.service", ownText+"Network=host\n")
	r.applyTo("shop", "borrower.service", ownText+"Volume=zebra-data:/data\n[X-Cluster]\nExternalVolume=zebra-data\n")
	r.applyTo("shop", "updating.service", plain)
	r.applyTo("shop", "updating.service", ownText)
	loaded(machineA, "updating.service", unit.HashOf([]byte(plain)))
	r.applyTo("shop", "cron.service", ownText)
	loaded(machineA, "cron.service", "")
	ci := r.deployer("shop")
	for _, test := range []struct {
		name    string
		unit    unit.Name
		machine registry.MachineID
		env     []string
		want    string
	}{
		{"its container here", ownUnit, machineA, []string{"A=b"}, "confined: true"},
		{"its container on another machine", ownUnit, machineB, nil, "confined: true"},
		{"a variable of the machine", ownUnit, machineA, []string{"PATH"}, "exit 2"},
		{"an ordinary service", "plain.service", "", nil, "exit 5"},
		{"a container in the machine's network", "wide.service", "", nil, "exit 5"},
		{"a container with another application's volume", "borrower.service", "", nil, "exit 5"},
		{"an unconfined version that still runs", "updating.service", "", nil, "exit 5"},
		{"the machine's own unit of that name", "cron.service", "", nil, "exit 1"},
	} {
		var got strings.Builder
		s, err := ci.Exec(r.ctx, test.unit, test.machine, api.Exec{Argv: []string{"id"}, Env: test.env})
		if err == nil {
			_, err = s.Play(nil, &got, &got)
		}
		if err != nil {
			fmt.Fprint(&got, "exit ", api.ExitCode(err))
		}
		if got.String() != test.want {
			t.Errorf("%s: %s, want %s: %v", test.name, &got, test.want, err)
		}
	}
}

// A state directory is a path of the machine, and with Copies= a volume that begins with that path's data.
func TestDeployerGetsNoStateDirectory(t *testing.T) {
	r := twoSets(t)
	ci := r.deployer("shop")
	for text, want := range map[string]string{
		ownText + "[Service]\nStateDirectory=zebra\n":                                   "StateDirectory=",
		"[Service]\nExecStart=/bin/true\nStateDirectory=zebra\n[X-Cluster]\nCopies=1\n": "shop-state.service",
		ownText + "Volume=state.zebra:/data\n":                                          "state.zebra",
	} {
		hash := unit.HashOf([]byte(text))
		change := api.Change{Name: "shop-state.service", File: hash, Set: "shop", Target: api.TargetLaunched}
		files := map[unit.Hash][]byte{hash: []byte(text)}
		_, err := ci.Apply(r.ctx, api.Apply{Files: files, Changes: []api.Change{change}})
		if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

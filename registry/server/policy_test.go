package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// policyRig has a current control machine, and a deployer of shop and shop-staging.
type policyRig struct {
	*rig
	ci *api.Client
}

func newPolicyRig(t *testing.T) policyRig {
	r := newFrontendRig(t)
	r.put(registry.MachineKey(machineA),
		&registry.Machine{Hostname: "m1", Address: "198.51.100.1", Gate: "127.0.0.1:7422"})
	r.put(registry.MemberKey(machineA), &registry.Member{Promoted: true})
	r.put(registry.OperatorKey("ci"), &registry.Operator{Certificates: []*registry.OperatorCertificate{{Role: "deployer", IssuedUnixMs: 1, Sets: []string{"shop"}}}})
	return policyRig{r, r.deployer("shop", "shop-staging")}
}

// answered is an exit code with the error or the notes.
func answered(notes []string, err error) string {
	if err != nil {
		return fmt.Sprint(api.ExitCode(err), " ", err)
	}
	return "0 " + strings.Join(notes, "\n")
}

// expect compares an answer with an exit code and a part of its text. After a !, the part must be missing.
func (r policyRig) expect(what, got, want string) {
	r.t.Helper()
	code, part, _ := strings.Cut(want, " ")
	part, missing := strings.CutPrefix(part, "!")
	if !strings.HasPrefix(got, code+" ") || strings.Contains(got, part) == missing {
		r.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func (r policyRig) allow(p appcalls.Policy) string {
	done, err := rpc.Do(r.ctx, r.client, appcalls.AddGrantCall, appcalls.Grant{Set: "shop", Policy: p})
	return answered(done.Warnings, err)
}

func (r policyRig) mustAllow(p appcalls.Policy) {
	r.t.Helper()
	r.expect("grant", r.allow(p), "0")
}

func (r policyRig) tries(c *api.Client, a api.Apply) string {
	done, err := c.DryRunApply(r.ctx, a)
	return answered(done.Notes, err)
}

func (r policyRig) applies(c *api.Client, a api.Apply) string {
	done, err := c.Apply(r.ctx, a)
	return answered(done.Notes, err)
}

func (r policyRig) plans(c *api.Client, request api.ReleaseRequest) string {
	done, err := api.DryRunReleaseCall.At("shop").Do(r.ctx, c, request)
	return answered(done.Notes, err)
}

func (r policyRig) sets(c *api.Client, set, name, value string) string {
	done, err := c.SetSecrets(r.ctx, api.SecretValues{Set: set, Secrets: []api.SecretValue{{Name: name, Text: []byte(value)}}})
	return answered(done.Notes, err)
}

// shopRuns launches units in shop. An empty text destroys its unit.
func shopRuns(namesAndTexts ...string) api.Apply {
	a := intoSet("shop", namesAndTexts...)
	for i, c := range a.Changes {
		if len(a.Files[c.File]) == 0 {
			a.Changes[i] = api.Change{Name: c.Name, Target: api.TargetGone}
		} else if !c.Name.IsTemplate() {
			a.Changes[i].Target = api.TargetLaunched
		}
	}
	return a
}

func onlyChange(c api.Change) api.Apply { return api.Apply{Changes: []api.Change{c}} }

func TestPolicy_WrongGrantsChangeNothing(t *testing.T) {
	r := newPolicyRig(t)
	r.sets(r.ci, "shop", "shop-own", "1")
	var many []string
	for i := range 101 {
		many = append(many, fmt.Sprint("s", i))
	}
	for _, tt := range []struct {
		policy appcalls.Policy
		want   string
	}{
		{appcalls.Policy{Isolated: true, Copies: 6}, "2 give 1 to 5"},
		{appcalls.Policy{BackupSecrets: []string{""}}, "2 not the name of a secret"},
		{appcalls.Policy{BackupSecrets: many}, "2 more than 100"},
		{appcalls.Policy{BackupSecrets: []string{"shop-own"}}, "5 deployers control the secret"},
		{appcalls.Policy{RouteOptions: []string{"password=shop-own"}}, "5 deployers control the secret"},
		{appcalls.Policy{RouteOptions: []string{"port=80"}}, "2 needs no grant"},
		{appcalls.Policy{RouteOptions: []string{"auth=ftp://a.example"}}, "2 must begin with https://"},
		{appcalls.Policy{Guards: []string{"a.example password=shop-own"}}, "5 deployers control the secret"},
		{appcalls.Policy{Guards: []string{""}}, "2 write one route"},
		{appcalls.Policy{Guards: []string{"a.example"}}, "2 has no access rule"},
		{appcalls.Policy{Guards: []string{"a.example b.example allow=none"}}, "2 write one route"},
		{appcalls.Policy{Guards: []string{"a.example port=80 allow=none"}}, "2 write one route"},
		{appcalls.Policy{Guards: []string{"a.example alow=none"}}, "2 use allow="},
	} {
		r.expect(fmt.Sprint(tt.policy), r.allow(tt.policy), tt.want)
	}
	list, err := rpc.Do(r.ctx, r.ci, appcalls.ListGrantsCall, api.None{})
	if must(t, err); !list.Grants[0].IsEmpty() {
		t.Errorf("refused grants have left %+v", list.Grants[0])
	}
}

func TestPolicy_ControlMachines(t *testing.T) {
	r := newPolicyRig(t)
	off, release := appcalls.Policy{NoControlMachines: true}, releaseOf("shop-web.service", confinedBase)
	r.expect("there is no other machine", r.plans(r.ci, release), "0 !control machines")
	r.expect("so it can't be set", r.allow(off), "5 could run nowhere")
	r.machine(machineB, "m2", "")
	r.expect("there is one", r.plans(r.ci, release), "0 grant --set shop --no-control-machines")
	r.expect("an operator is not warned", r.plans(r.client, release), "0 !control machines")
	r.applyTo("shop", "shop-db.service", withPgdata)
	r.put(registry.VolumeKey(machineA, "pgdata"), &registry.Volume{Units: []string{"shop-db.service"}})
	r.expect("data would be left behind", r.allow(off), "5 volume move pgdata")
	r.write(registry.Op{Delete: registry.Single(registry.VolumeKey(machineA, "pgdata"))})
	r.mustAllow(off)
	r.expect("once it is set", r.plans(r.ci, release), "0 !control machines")
}

// padded is a confined text of about this many KiB.
func padded(mark string, kib int) string {
	return confinedBase + strings.Repeat("#"+strings.Repeat(mark, 1022)+"\n", kib)
}

func TestPolicy_LimitOfUnits(t *testing.T) {
	r := newPolicyRig(t)
	r.mustAllow(appcalls.Policy{Units: 3}) // its network is the first
	instance := func(n int) api.Apply {
		return onlyChange(api.Change{Name: unit.Name(fmt.Sprintf("shop-a@%d.service", n))})
	}
	r.expect("a template", r.applies(r.ci, shopRuns("shop-a@.service", confinedBase)), "0")
	r.expect("the last one", r.applies(r.ci, instance(1)), "0")
	r.expect("one more", r.applies(r.ci, instance(2)), "5 grant --set shop --units 4")
	r.expect("another set", r.applies(r.ci, intoSet("shop-staging", "shop-staging-b.service", confinedBase)), "0")
	r.expect("from there", r.applies(r.ci, onlyChange(api.Change{Name: "shop-staging-b.service", Set: "shop"})), "5 limited to 3")
	r.expect("an operator", r.applies(r.client, shopRuns("shop-b.service", confinedBase, "shop-c.service", confinedBase)), "0")
	r.expect("an update above the limit", r.applies(r.ci, shopRuns("shop-b.service", padded("a", 1))), "0")
	r.expect("a rename above the limit", r.applies(r.ci, shopRuns("shop-b.service", "", "shop-d.service", confinedBase)), "0")
	r.expect("fewer", r.applies(r.ci, shopRuns("shop-c.service", "")), "0")
}

func TestPolicy_LimitOfRecords(t *testing.T) {
	r := newPolicyRig(t)
	web := func(text string) string { return r.applies(r.ci, shopRuns("shop-web.service", text)) }
	small := releaseOf("shop-web.service", confinedBase)
	r.expect("no limits", r.plans(r.ci, small), "0 grant --set shop --records 64M --images 20G")
	r.mustAllow(appcalls.Policy{RecordBytes: 50 << 10, ImageBytes: 1 << 30})
	r.expect("with limits", r.plans(r.ci, small), "0 !storage")
	r.expect("a release that is too large", r.plans(r.ci, releaseOf("shop-web.service", padded("a", 51))), "5 limited to 50 KiB")
	r.expect("a first version", web(padded("a", 20)), "0")
	r.expect("a second", web(padded("b", 20)), "0")
	r.expect("history counts", web(padded("c", 20)), "5 --records 1M")
	r.expect("a little less is no way around", web(padded("c", 19)), "5 --records 1M")
	r.expect("a small secret", r.sets(r.ci, "shop", "shop-key", "one"), "0")
	r.expect("a large secret", r.sets(r.ci, "shop", "shop-big", padded("s", 20)), "5 limited to 50 KiB")
	r.expect("an operator's", r.sets(r.client, "shop", "shop-big", padded("s", 20)), "0")
	list, err := rpc.Do(r.ctx, r.ci, appcalls.ListGrantsCall, api.None{})
	must(t, err)
	if used := list.Grants[0].Used; used.Units != 2 || used.RecordBytes>>12 != 60>>2 {
		t.Errorf("two units with 60 KiB are shown as %+v", used)
	}
	r.expect("a lower limit", r.allow(appcalls.Policy{RecordBytes: 1 << 10}), "0 over its limit of --records")
	tag := api.ImageTag{Set: "shop", Name: "app:1", Digest: pushedDigest(1)}
	r.expect("the record of a tag", answered(nil, errOf(api.RecordTagCall.Do(r.ctx, r.ci, tag))), "5 limited to")
	r.expect("a leaked value is replaced", r.sets(r.ci, "shop", "shop-key", "two"), "0")
	r.expect("a rollback", r.applies(r.ci, onlyChange(api.Change{Name: "shop-web.service", Version: 1})), "0")
	r.expect("a restart", r.applies(r.ci, onlyChange(api.Change{Name: "shop-web.service", Restart: true})), "0")
	r.expect("it can shrink", web(confinedBase), "0")
	r.expect("and go", web(""), "0")
	must(t, r.ci.RemoveSecret(r.ctx, "shop-big"))
}

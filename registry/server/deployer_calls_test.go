package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/registry/volume/edits"
	"github.com/clusterd/clusterd/unit"
)

// Everything outside the set shop has this word in its name or content.
const planted = "zebra"

const (
	ownUnit     = unit.Name("shop-web.service")
	ownText     = "[Container]\nImage=example.test/shop:1\nUserNS=auto\n"
	otherUnit   = unit.Name("zebra-db.service")
	otherText   = "[Unit]\nDescription=zebra's text\n[Container]\nImage=example.test/zebra:1\nUserNS=auto\nVolume=zebra-lost:/data\n"
	setlessUnit = unit.Name("zebra-admin.service")
	namesOther  = "runs the conflicting zebra-db.service"
)

// applyTo puts a launched unit into a set, as an admin, and lets machine A run it.
func (r *rig) applyTo(set string, name unit.Name, text string) {
	r.t.Helper()
	hash := unit.HashOf([]byte(text))
	_, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{hash: []byte(text)},
		Changes: []api.Change{{Name: name, File: hash, Set: set, Target: api.TargetLaunched, Replace: true}}})
	must(r.t, err)
	r.put(registry.AssignmentKey(machineA, name), &registry.Assignment{Target: registry.Target_LAUNCHED, Generation: 1, File: string(hash)})
	r.put(registry.ObservedKey(machineA, name), &registry.Observed{Load: "loaded", Active: "active", Sub: "running", File: string(hash), Incarnation: "boot-" + string(machineA)})
}

// talkativeMachine answers with more than it was asked for.
type talkativeMachine struct {
	fakeLocal
	fakeExecutor
}

func (talkativeMachine) Status(_ context.Context, name unit.Name, w io.Writer) (int, error) {
	fmt.Fprintf(w, "● %s\nTriggeredBy: %s\n\nzebra's line under the same name\n", name, otherUnit)
	return 0, nil
}

func (talkativeMachine) Journal(_ context.Context, _ unit.Name, _ api.JournalOptions, w io.Writer) error {
	_, err := io.WriteString(w, "zebra's line under the same name\n")
	return err
}

func (talkativeMachine) Entries(_ context.Context, _ api.JournalRequest, w io.Writer) error {
	entry := func(at time.Time, name unit.Name, message string) {
		fmt.Fprintf(w, `{"__CURSOR":"c","__REALTIME_TIMESTAMP":"%d","_SYSTEMD_UNIT":%q,"MESSAGE":%q}`+"\n", at.UnixMicro(), name, message)
	}
	entry(time.Now().Add(-time.Hour), ownUnit, "zebra had the name before")
	entry(time.Now(), otherUnit, "zebra's line")
	entry(time.Now(), "ssh.service", "the machine's zebra")
	entry(time.Now(), ownUnit, "shop's line")
	return nil
}

func (talkativeMachine) Usage(context.Context) (api.Usage, error) {
	return api.Usage{Memory: 100, Units: []api.UnitUsage{{Unit: ownUnit, Memory: 1}, {Unit: otherUnit, Memory: 2}}}, nil
}

// twoSets is a cluster with the set shop, and with units, volumes and secrets outside it.
func twoSets(t *testing.T) *rig {
	r := newRig(t)
	machine := talkativeMachine{fakeLocal{"A"}, fakeExecutor{"A"}}
	r.server.Local, r.server.Executor, r.server.Journal = machine, machine, machine
	r.server.Past = fakePast{ownUnit, otherUnit}
	r.control.Notice = func() string { return "etcd's zebra" }
	r.control.Explain = func(_ context.Context, name unit.Name, _ []byte, _ int) (api.Explanation, error) {
		return api.Explanation{Unit: name, With: []unit.Name{setlessUnit}, Change: "unload " + string(otherUnit),
			Machines: []api.MachineReasons{{Reasons: []api.Reason{{Rule: "conflicts", Detail: namesOther}}}}}, nil
	}
	r.control.Foresee = func(context.Context, api.Foreseen) (api.Prospect, error) {
		return api.Prospect{Moves: []api.Move{{Unit: otherUnit}, {Unit: ownUnit, Reason: "it takes the place of " + string(otherUnit)}},
			Pending: []api.WouldDefer{{Unit: otherUnit}, {Unit: ownUnit, Text: namesOther}}}, nil
	}
	r.reconfigure()
	r.applyTo("shop", ownUnit, ownText)
	r.applyTo("zebra", otherUnit, otherText)
	r.applyTo("", setlessUnit, "[Unit]\nPartOf="+string(ownUnit)+"\n[Service]\nExecStart=/bin/zebra\n")
	r.observe(machineA, "zebra-stray.service", "active", "running")
	r.put(registry.PendingKey(ownUnit), &registry.Pending{Text: namesOther, Blocker: namesOther, Refusals: []*registry.Refusal{{Rule: "conflicts", Detail: namesOther}}})
	for volume, set := range map[string]string{"shop-data": "shop", "zebra-data": "zebra", "zebra-old": ""} {
		r.put(registry.VolumeKey(machineA, volume), &registry.Volume{Units: []string{string(ownUnit), string(otherUnit)}})
		if set != "" {
			r.put(registry.VolumeOwnerKey(volume), &registry.Owner{Set: set})
		}
	}
	r.put(registry.LossKey(machineC), &registry.Loss{Volumes: []*registry.LostVolume{{Name: "zebra-lost", Units: []string{string(otherUnit)}}}})
	for _, set := range []string{"shop", "zebra"} {
		n := unit.Network(set + ".network")
		r.put(registry.UnitKey(n.Service()), &registry.Unit{Set: set, Target: registry.Target_LOADED})
		r.put(registry.NetworkKey(n), &registry.Network{Problem: "its subnet overlaps zebra.network"})
		r.put(registry.SubnetKey(n, machineA), &registry.MachineSubnet{Prefix: "10.48.1.0/24"})
		r.put(registry.ServiceAddressKey(n, "zebra-db"), &registry.ServiceAddress{Address: "10.48.0.2"})
	}
	r.put(registry.TunnelKey(machineA), &registry.Tunnel{Networks: []*registry.HeldNetwork{{Name: "zebra.network", Refusal: "zebra's route"}}})
	r.put(registry.IngressKey, &registry.Ingress{AcmeEmail: "zebra@example.test"})
	r.routed("zebra-web.service", "zebra", "zebra.test shop.test/zebra", &registry.Backend{Problem: "zebra's port"})
	r.routed("shop-api.service", "shop", "shop.test api.test", &registry.Backend{Problem: namesOther})
	r.put(registry.SecretKey("zebra-password"), &registry.Secret{Revision: 1, Kept: []uint64{1}, Set: "zebra"})
	r.put(registry.SecretKey("zebra-token"), &registry.Secret{Revision: 1, Kept: []uint64{1}})
	r.put(registry.LeaderKey, version.Current.Candidate(machineA, "boot"))
	r.put(registry.SetKey("zebra"), &registry.Set{Releases: []*registry.Release{{Number: 1, Why: "zebra's reason"}}})
	r.put(registry.GrantKey("zebra"), &registry.Grant{MemoryBytes: 1 << 30})
	r.put(registry.OperatorKey("zebra-keeper"), &registry.Operator{RevokedUnixMs: 1})
	r.put(registry.ImageKey("zebra-image"), &registry.Image{Name: "example.test/built:1", Digest: pushedDigest(1), Set: "zebra", Copies: 1, Number: 1})
	return r
}

// target is what a call is about. Its keys are parameters of paths.
type target map[string]string

func targets() []target {
	about := func(name unit.Name, text, set, secret string) target {
		return target{"unit": string(name), "text": text, "hash": string(unit.HashOf([]byte(text))), "set": set,
			"secret": secret, "volume": set + "-data", "network": set + ".network", "machine": "alpha", "since": "1000000"}
	}
	return []target{
		about(ownUnit, ownText, "shop", "shop-password"),
		about(otherUnit, otherText, "zebra", "zebra-password"),
		about(setlessUnit, ownText, "shop", "zebra-token"),
	}
}

// bodies are requests about a target, for the calls that take their type. Every call also gets {}.
func (about target) bodies() []any {
	name, hash, text := unit.Name(about["unit"]), unit.Hash(about["hash"]), []byte(about["text"])
	files := map[unit.Hash][]byte{hash: text}
	return []any{
		api.ImagePush{Name: "example.test/built:1", Set: about["set"], Digest: pushedDigest(1), Architecture: "amd64", Copies: 1},
		api.ImageTag{Name: "example.test/built:1", Set: about["set"], Digest: pushedDigest(1)},
		api.ImageRemoval{Name: "example.test/built:1", Set: about["set"]},
		api.WatchRequest{Names: []unit.Name{name}},
		api.ExplainRequest{Unit: name},
		api.ExplainRequest{Unit: name, File: []byte(ownText)},
		api.Scenario{Add: []api.Addition{{Unit: name}}},
		api.Scenario{Remove: []unit.Name{name}},
		api.Scenario{RemoveMachines: []registry.MachineID{machineA}},
		api.JournalRequest{Units: []string{string(name)}, Lines: -1},
		api.JournalRequest{Units: []string{"*"}, Lines: 10},
		api.JournalRequest{Units: []string{"ssh.service"}, Lines: -1},
		api.JournalRequest{Units: []string{"clusterd.service"}, Control: true, Lines: -1},
		api.SecretText{Text: []byte("new")},
		api.SecretValues{Secrets: []api.SecretValue{{Name: about["secret"], Text: []byte("new")}}, Set: "shop"},
		api.ReleaseRequest{Units: []api.ReleaseUnit{{Name: name, File: hash, Start: true, Again: true}}, Files: files},
		api.ReleaseRequest{Units: []api.ReleaseUnit{{Name: name, File: hash, Follows: true}}},
		api.ReleaseRequest{BackTo: 1},
		monitorcalls.Repair{Set: about["set"], Release: "1"},
		monitorcalls.Repair{Units: map[unit.Name]uint64{name: 1}},
		appcalls.LifetimeChange{Length: time.Hour},
		appcalls.LifetimeChange{Remove: true},
		appcalls.Declaration{Volumes: []string{about["volume"]}, Secrets: []string{about["secret"]}},
		edits.Query{Files: []edits.File{{Name: "a"}}},
		api.Exec{Argv: []string{"id"}},
		api.ImageQuery{Image: "example.test/built:1", Set: about["set"], Offline: true},
		api.VerifyRequest{Files: []api.VerifyFile{{Name: name, File: []byte(ownText)}}},
		api.ConfinedRequest{Files: []api.VerifyFile{{Name: name, File: []byte(ownText)}}},
		api.Apply{Changes: []api.Change{{Name: name, Restart: true}}},
		api.Apply{Changes: []api.Change{{Name: name, Version: 7}}},
		api.Apply{Changes: []api.Change{{Name: "shop-copy.service", File: hash, Set: "shop"}}},
		api.Apply{Changes: []api.Change{{Name: name, File: hash, Set: "shop", Replace: true}}, Files: files},
	}
}

// answerTo makes a call and returns its answer. Of a watch, that is the first line.
func answerTo(t *testing.T, client *http.Client, call api.Spec, url string, body []byte) (status int, answer string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, call.Method, url, bytes.NewReader(body))
	must(t, err)
	if call.Upgrade != "" {
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", call.Upgrade)
	}
	res, err := client.Do(req)
	must(t, err)
	defer res.Body.Close()
	var text json.RawMessage
	if call.Path == api.WatchCall.Path || call.Path == overview.ChangesCall.Path {
		err = json.NewDecoder(res.Body).Decode(&text)
	} else {
		text, err = io.ReadAll(res.Body)
	}
	must(t, err)
	return res.StatusCode, fmt.Sprint(string(text), res.Trailer)
}

// answersOf yields each request that is made of a route, with its answer.
func (r *rig) answersOf(t *testing.T, client *http.Client, call handler.Route, yield func(request string, status int, answer string)) {
	for _, about := range targets() {
		bodies := [][]byte{[]byte("{}")}
		for _, body := range about.bodies() {
			if reflect.TypeOf(body) == reflect.TypeOf(call.In) {
				text, err := json.Marshal(body)
				must(t, err)
				bodies = append(bodies, text)
			}
		}
		paths := []string{pathParameter.ReplaceAllStringFunc(call.Path, func(parameter string) string {
			if value := about[strings.Trim(parameter, "{}")]; value != "" {
				return value
			}
			return "1"
		})}
		for _, key := range strings.Fields(call.Query) {
			if about[key] != "" {
				paths = append(paths, paths[0]+"?"+key+"="+about[key])
			}
		}
		for _, prefix := range call.Prefixes {
			for _, path := range paths {
				for _, body := range bodies {
					status, answer := answerTo(t, client, call.Spec, "https://"+r.tcp+prefix+path, body)
					yield(fmt.Sprintf("%s %s %s", call.Method, prefix+path, body), status, answer)
				}
			}
		}
	}
}

// outsideShop are the records that a deployer of shop must leave alone.
func (r *rig) outsideShop() (records []string) {
	must(r.t, r.cache.Fresh(r.ctx))
	for rec := range r.cache.View().Range(registry.Everything()) {
		if strings.HasPrefix(rec.Key, unitcalls.OneOffKey("shop", "")) {
			continue // a lease may have any name, and counts only for a unit of its set
		}
		if strings.Contains(rec.Key, planted) || strings.HasPrefix(rec.Key, registry.SettingsPrefix) {
			records = append(records, fmt.Sprint(rec.Key, "@", rec.Modified))
		}
	}
	return records
}

// Every call of the route table, about the deployer's own set and about others. A call that is
// added to the table is tried without a change here; one with a new type of body needs a line in bodies.
func TestDeployerAtEveryCall(t *testing.T) {
	s, err := bareServer()
	must(t, err)
	r := twoSets(t)
	for _, call := range s.table {
		if call.Allow.Has(pki.Deployer) {
			r = twoSets(t) // an earlier call may have destroyed the set
		}
		ci, before := httpClient(t, r.deployerCredentials("shop").ClientTLS()), r.outsideShop()
		fits := func(body any) bool { return reflect.TypeOf(body) == reflect.TypeOf(call.In) }
		if call.Allow.Has(pki.Deployer) && call.In != nil && !slices.ContainsFunc(targets()[0].bodies(), fits) {
			t.Errorf("%s %s is open to deployers; add a %T to bodies", call.Method, call.Path, call.In)
		}
		r.answersOf(t, ci, call, func(request string, status int, answer string) {
			if !call.Allow.Has(pki.Deployer) && (status != http.StatusForbidden || !strings.Contains(answer, `"exit":5`)) {
				t.Errorf("%s is not for deployers, and was answered: %d %s", request, status, answer)
			}
			for _, given := range []string{string(otherUnit), string(setlessUnit), "zebra-password", "zebra-token", "zebra-data", "zebra.network"} {
				if strings.Contains(request, given) {
					answer = strings.ReplaceAll(answer, given, "GIVEN")
				}
			}
			echoesSet := strings.Contains(request+" ", "/zebra ") || strings.Contains(request, "/zebra/") || strings.Contains(request, "set=zebra")
			if rest := strings.Count(answer, planted); rest > 0 && (!echoesSet || status < 400 || strings.Contains(answer, planted+"-")) {
				t.Errorf("%s shows what is outside the set: %d %s", request, status, answer)
			}
		})
		if after := r.outsideShop(); !slices.Equal(before, after) {
			t.Errorf("%s %s has changed records outside the set:\n%v\n%v", call.Method, call.Path, before, after)
		}
	}
}

// Without this, TestDeployerAtEveryCall would pass on a cluster that has nothing to hide.
func TestViewerSeesWhatDeployerDoesNot(t *testing.T) {
	r := twoSets(t)
	viewer := httpClient(t, r.credentials(pki.Viewer, "vera").ClientTLS())
	for _, call := range []api.Spec{api.Spec(api.UnitsCall), api.Spec(api.UnitCall), api.Spec(api.FileCall), api.Spec(api.WatchCall),
		api.Spec(api.StatusCall), api.Spec(api.JournalCall), api.Spec(api.ReadJournalCall), api.Spec(api.ExplainCall), api.Spec(api.SimulateCall),
		api.Spec(api.ImagesCall), api.Spec(api.UsageCall), api.Spec(api.VolumesCall), api.Spec(api.DataProblemsCall), api.Spec(api.DryRunApplyCall),
		api.Spec(attention.Call),
		api.Spec(monitorcalls.UsageHistoryCall), api.Spec(overlay.ListCall), api.Spec(overlay.ProblemsCall), api.Spec(ingress.ListCall), api.Spec(ingress.ProblemsCall)} {
		shown := false
		i := slices.IndexFunc(r.server.table, func(r handler.Route) bool { return r.Spec == call })
		r.answersOf(t, viewer, r.server.table[i], func(request string, _ int, answer string) {
			shown = shown || strings.Contains(answer, planted) && !strings.Contains(request, planted)
		})
		if !shown {
			t.Errorf("%s %s shows a viewer nothing outside the set", call.Method, call.Path)
		}
	}
}

// A call about a unit of another set is answered exactly as one about a unit that does not exist.
func TestHiddenUnitIsNoSuchUnit(t *testing.T) {
	r := twoSets(t)
	ci := httpClient(t, r.deployerCredentials("shop").ClientTLS())
	for _, call := range r.server.table {
		if !call.Allow.Has(pki.Deployer) || !strings.Contains(call.Path, "{unit}") {
			continue
		}
		ask := func(name unit.Name) string {
			status, answer := answerTo(t, ci, call.Spec, "https://"+r.tcp+api.PathPrefix+strings.NewReplacer("{unit}", string(name), "{set}", "shop").Replace(call.Path), []byte(`{"argv":["id"]}`))
			return fmt.Sprint(status, strings.ReplaceAll(answer, string(name), "NAME"))
		}
		needsUnit := !strings.Contains(call.Path, "/one-offs/") // a lease is taken before its unit exists
		if hidden, missing := ask(otherUnit), ask("missing.service"); hidden != missing || needsUnit && !strings.HasPrefix(hidden, "404") {
			t.Errorf("%s %s:\n%s\n%s", call.Method, call.Path, hidden, missing)
		}
	}
}

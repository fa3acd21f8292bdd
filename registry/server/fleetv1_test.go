package server

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/fleetv1"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// fleetClient makes the calls that fleetctl makes.
type fleetClient struct {
	t    testing.TB
	http *http.Client
	base string
}

// overSocket calls as root, or the test's user, would on the machine itself.
func (r *rig) overSocket() fleetClient {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(r.socket, "unix://"))
	}
	return fleetClient{r.t, &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}, "http://domain-sock"}
}

func (r *rig) overTLS(config *tls.Config) fleetClient {
	return fleetClient{r.t, &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}, "https://" + r.tcp}
}

// call returns the status and the body, without the blanks around it.
func (c fleetClient) call(method, path, body string) (int, string) {
	c.t.Helper()
	req, err := http.NewRequest(method, c.base+"/fleet/v1"+path, strings.NewReader(body))
	must(c.t, err)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	res, err := c.http.Do(req)
	must(c.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(c.t, err)
	return res.StatusCode, strings.TrimSpace(string(text))
}

// wants makes calls, each "METHOD path body", and compares status and body.
func (c fleetClient) wants(call, want string) {
	c.t.Helper()
	method, rest, _ := strings.Cut(call, " ")
	path, body, _ := strings.Cut(rest, " ")
	status, text := c.call(method, path, body)
	if got := strings.TrimSpace(fmt.Sprintf("%d %s", status, text)); got != want {
		c.t.Errorf("%s\ngot  %s\nwant %s", call, got, want)
	}
}

const helloOptions = `"options":[{"section":"Service","name":"ExecStart","value":"/bin/hello"}]`

// TestTheCallsOfFleetctl goes through what fleetctl 1.0 asks for, verb by verb.
func TestTheCallsOfFleetctl(t *testing.T) {
	r := newRig(t)
	c := r.overSocket()
	c.wants("GET /machines?alt=json", `200 {"machines":[{"id":"`+string(machineA)+`","primaryIP":"127.0.0.1","metadata":{"disk":"ssd","hostname":"alpha"}}]}`)
	c.wants("GET /units?alt=json", `200 {"units":[]}`)
	c.wants("GET /state?alt=json", `200 {"states":[]}`)

	// submit, of an instance
	if status, body := c.call("GET", "/units/hello%401.service?alt=json", ""); status != 404 || !strings.Contains(body, `{"error":{"code":404,`) {
		t.Errorf("a unit that isn't there: %d %s", status, body)
	}
	c.wants(`PUT /units/hello%401.service?alt=json {"name":"hello@1.service",`+helloOptions+`}`, "201")
	unitIs := func(states, machine string) string {
		return `200 {"name":"hello@1.service",` + helloOptions + `,` + states + machine + `}`
	}
	c.wants("GET /units/hello%401.service?alt=json", unitIs(`"desiredState":"inactive","currentState":"inactive"`, ""))

	// start: it is placed, and its machine says so only later
	c.wants(`PUT /units/hello%401.service?alt=json {"desiredState":"launched","name":"hello@1.service"}`, "204")
	r.assign(machineA, "hello@1.service", registry.Target_LAUNCHED)
	on := `,"machineID":"` + string(machineA) + `"`
	c.wants("GET /units/hello%401.service?alt=json", unitIs(`"desiredState":"launched","currentState":"inactive"`, on))
	c.wants("GET /state/hello%401.service?alt=json", `200 {"name":"hello@1.service"}`)
	r.put(registry.ObservedKey(machineA, "hello@1.service"), &registry.Observed{
		Load: "loaded", Active: "active", Sub: "running", Generation: 2, Incarnation: "boot-" + string(machineA), File: string(r.unit("hello@1.service").GetFile()),
	})
	c.wants("GET /units/hello%401.service?alt=json", unitIs(`"desiredState":"launched","currentState":"launched"`, on))
	state := `{"name":"hello@1.service","hash":"dda8c27256e2ccf3cf0c5a85a06e27666f7ea8dd","machineID":"` + string(machineA) + `","systemdLoadState":"loaded","systemdActiveState":"active","systemdSubState":"running"}`
	c.wants("GET /state/hello%401.service?alt=json", "200 "+state)
	c.wants("GET /state?unitName=hello%401.service&machineID="+string(machineA), `200 {"states":[`+state+`]}`)
	c.wants("GET /state?unitName=other.service", `200 {"states":[]}`)
	c.wants("GET /state?machineID="+string(machineB), `200 {"states":[]}`)

	// destroy: from then on it isn't there, though its machine has yet to stop it
	c.wants("DELETE /units/hello%401.service?alt=json", "204")
	c.wants("GET /units?alt=json", `200 {"units":[]}`)
	if status, _ := c.call("DELETE", "/units/hello%401.service", ""); status != 404 {
		t.Errorf("destroyed once more: %d", status)
	}
}

// TestRestartByFleetctl: it stops a unit, waits until that is launched, and starts it.
func TestRestartByFleetctl(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "launched", "web.service")
	r.assign(machineA, "web.service", registry.Target_LAUNCHED)
	r.observe(machineA, "web.service", "active", "running")
	c := r.overSocket()
	current := func() string {
		t.Helper()
		_, body := c.call("GET", "/units/web.service", "")
		var u fleetv1.Unit
		must(t, json.Unmarshal([]byte(body), &u))
		return u.CurrentState
	}
	c.wants(`PUT /units/web.service {"desiredState":"loaded"}`, "204")
	r.put(registry.AssignmentKey(machineA, "web.service"), &registry.Assignment{Target: registry.Target_LOADED, Generation: 2})
	r.put(registry.ObservedKey(machineA, "web.service"), &registry.Observed{Load: "loaded", Active: "inactive", Generation: 2, Incarnation: "boot-" + string(machineA)})
	if now := current(); now != "launched" {
		t.Errorf("just after the stop it is %s, and fleetctl restart waits for ever", now)
	}
	r.clock.move(3 * time.Second)
	if now := current(); now != "loaded" {
		t.Errorf("a while after the stop it is %s, and fleetctl stop waits for ever", now)
	}

	c.wants(`PUT /units/web.service {"desiredState":"launched"}`, "204")
	c.wants(`PUT /units/web.service {"desiredState":"loaded"}`, "204")
	r.observe(machineA, "web.service", "active", "running") // it is slow to stop it
	c.wants(`PUT /units/web.service {"desiredState":"launched"}`, "204")
	if u := r.unit("web.service"); u.GetRestartGeneration() != u.GetGeneration() {
		t.Errorf("stopped and started before its machine noticed, and not restarted: %v", u)
	}
}

// TestPutsThatAreRefused have the statuses that fleet documented.
func TestPutsThatAreRefused(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "launched", "web.service")
	r.mustSubmit(web, "", "web@.service")
	c := r.overSocket()
	for _, test := range []struct {
		name, path, body string
		want             int
	}{
		{"no JSON", "new.service", "{", 400},
		{"another name in the body", "new.service", `{"name":"old.service",` + helloOptions + `}`, 400},
		{"not a unit's name", "new.exe", `{` + helloOptions + `}`, 400},
		{"a state that there isn't", "web.service", `{"desiredState":"gone"}`, 400},
		{"a template that is to run", "web@.service", `{"desiredState":"launched"}`, 400},
		{"an option that is two", "new.service", `{"options":[{"section":"Service","name":"ExecStart","value":"/bin/x\nUser=root"}]}`, 400},
		{"options that make no sense together", "new.service", `{"options":[{"section":"Service","name":"ExecStart","value":"/bin/x"},{"section":"X-Fleet","name":"Global","value":"true"},{"section":"X-Fleet","name":"MachineOf","value":"web.service"}]}`, 400},
		{"a new unit without options", "new.service", `{"desiredState":"launched"}`, 409},
		{"nothing to change", "web.service", `{}`, 409},
	} {
		status, body := c.call("PUT", "/units/"+test.path, test.body)
		var e struct {
			Error struct {
				Code    int
				Message string
			}
		}
		if err := json.Unmarshal([]byte(body), &e); err != nil || status != test.want || e.Error.Code != test.want || e.Error.Message == "" {
			t.Errorf("%s: %d %s, want %d", test.name, status, body, test.want)
		}
	}
	req, err := http.NewRequest("PUT", c.base+"/fleet/v1/units/web.service", strings.NewReader(`{"desiredState":"loaded"}`))
	must(t, err)
	req.Header.Set("Content-Type", "text/plain")
	res, err := c.http.Do(req)
	must(t, err)
	defer res.Body.Close()
	if res.StatusCode != http.StatusUnsupportedMediaType {
		t.Errorf("plain text: %s", res.Status)
	}
	if got := r.list(); !strings.Contains(got, "web.service launched") || strings.Contains(got, "new.service") {
		t.Errorf("after all that: %s", got)
	}
}

// A file stays the same byte for byte while its options stay the same, also for an
// instance of a template.
func TestSameOptionsKeepTheFile(t *testing.T) {
	r := newRig(t)
	text := "# why it is there\n[Service]\nExecStart=/bin/hello\n"
	r.mustSubmit(text, "", "hello@.service")
	r.mustSubmit(text, "", "hello.service")
	c := r.overSocket()
	c.wants(`PUT /units/hello.service {"desiredState":"launched",`+helloOptions+`}`, "204")
	c.wants(`PUT /units/hello%401.service {"desiredState":"launched",`+helloOptions+`}`, "201")
	for _, name := range []unit.Name{"hello.service", "hello@1.service"} {
		if got := r.unit(name).GetFile(); got != string(unit.HashOf([]byte(text))) {
			t.Errorf("%s has the file %s", name, got)
		}
	}
	c.wants(`PUT /units/hello.service {"options":[{"section":"Service","name":"ExecStart","value":"/bin/other"}]}`, "201")
	if u := r.unit("hello.service"); u.GetTarget() != registry.Target_INACTIVE {
		t.Errorf("with other options, its target is %s, and fleetctl --replace waits for inactive", u.GetTarget())
	}
}

func TestRightsOverTLS(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "launched", "web.service")
	viewer := r.overTLS(r.credentials(pki.Viewer, "vera").ClientTLS())
	if status, body := viewer.call("GET", "/units", ""); status != 200 || !strings.Contains(body, "web.service") {
		t.Errorf("a viewer reads: %d %s", status, body)
	}
	for _, call := range []string{"PUT", "DELETE"} {
		if status, body := viewer.call(call, "/units/web.service", `{"desiredState":"inactive"}`); status != 403 || !strings.Contains(body, `"code":403`) {
			t.Errorf("%s by a viewer: %d %s", call, status, body)
		}
	}
	operator := r.overTLS(r.credentials(pki.Operator, "otto").ClientTLS())
	operator.wants(`PUT /units/web.service {"desiredState":"inactive"}`, "204")
	if got := r.unit("web.service").GetWho(); got != "otto" {
		t.Errorf("changed by %q", got)
	}
}

func TestMetadataByPatch(t *testing.T) {
	r := newRig(t)
	c := r.overSocket()
	c.wants(`PATCH /machines [{"op":"add","path":"/`+string(machineA)+`/metadata/rack","value":"7"},{"op":"remove","path":"/`+string(machineA)+`/metadata/disk"}]`, "204")
	c.wants("GET /machines", `200 {"machines":[{"id":"`+string(machineA)+`","primaryIP":"127.0.0.1","metadata":{"hostname":"alpha","rack":"7"}}]}`)
	if status, _ := c.call("PATCH", "/machines", `[{"op":"add","path":"/`+string(machineA)+`/metadata/rack","value":"8"},{"op":"shift","path":"/x"}]`); status != 400 {
		t.Errorf("a wrong patch among good ones: %d", status)
	}
	if status, _ := c.call("PATCH", "/machines", `[{"op":"add","path":"/`+string(machineA)+`/metadata/rack","value":"8"},{"op":"add","path":"/nobody/metadata/rack","value":"8"}]`); status != 404 {
		t.Errorf("a machine that isn't there, behind one that is: %d", status)
	}
	if m, err := r.client.Machines(r.ctx); err != nil || m.Machines[0].Metadata["rack"] != "7" {
		t.Errorf("and nothing of it is done: %+v, %v", m, err)
	}
}

// Each state comes once, page by page, even if a unit's machines are split over two pages.
func TestFleetStatesByPages(t *testing.T) {
	r := newRig(t)
	c := r.overSocket()
	r.machine(machineB, "beta", "127.0.0.1:1")
	for m, count := range map[registry.MachineID]int{machineA: 1601, machineB: 500} { // the first page ends with both states of one
		r.alive(m)
		var ops []registry.Op
		for i := range count {
			name := unit.Name(fmt.Sprintf("u%04d.service", i))
			ops = append(ops, registry.Op{Key: registry.ObservedKey(m, name), Value: registry.Encode(&registry.Observed{Load: "loaded", Active: "active", Sub: "running", Incarnation: "boot-" + string(m)})})
		}
		for some := range slices.Chunk(ops, 100) {
			r.write(some...)
		}
	}
	for query, want := range map[string]int{"": 2101, "&machineID=" + string(machineA): 1601, "&unitName=u0499.service": 2, "&unitName=u.service": 0} {
		seen, pages := map[string]bool{}, 0
		for token := ""; pages == 0 || token != ""; pages++ {
			_, body := c.call("GET", "/state?nextPageToken="+token+query, "")
			if token == "" {
				_, body = c.call("GET", "/state?"+query, "")
			}
			var page fleetv1.StatePage
			if err := json.Unmarshal([]byte(body), &page); err != nil {
				t.Fatalf("%v: %s", err, body)
			}
			for _, s := range page.States {
				seen[s.Name+s.MachineID] = true
			}
			token = page.NextPageToken
		}
		if len(seen) != want || pages != want/1000+1 {
			t.Errorf("%q: %d states on %d pages, want %d", query, len(seen), pages, want)
		}
	}
}

// All units come, page by page, though one of them is being destroyed.
func TestFleetUnitsByPages(t *testing.T) {
	r := newRig(t)
	const count = 2100
	var ops []registry.Op
	for i := range count {
		record := &registry.Unit{Target: registry.Target_INACTIVE, Generation: 1}
		if i == 7 {
			record.Target = registry.Target_GONE
		}
		ops = append(ops, registry.Op{Key: registry.UnitKey(unit.Name(fmt.Sprintf("u%04d.service", i))), Value: registry.Encode(record)})
	}
	for some := range slices.Chunk(ops, 100) {
		r.write(some...)
	}
	units, err := fleetv1.Fetch(r.ctx, r.socket)
	if err != nil || len(units) != count-1 || units[count-2].Name != "u2099.service" {
		t.Errorf("%d units, %v", len(units), err)
	}
}

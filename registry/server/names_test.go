package server

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

const apiUnit = "[Container]\nImage=api\nPublishPort=8090:80\n"

func told(n api.NamedUnits) string {
	var b strings.Builder
	b.WriteString(strings.Join(append([]string{n.Name}, n.Aliases...), " "))
	for _, at := range n.Places {
		fmt.Fprintf(&b, " [%s %s", at.Unit, at.Hostname)
		for _, p := range at.Ports {
			fmt.Fprintf(&b, " %d/%s", p.Number, p.Protocol)
		}
		if at.LeftOut != "" {
			b.WriteString(": " + at.LeftOut)
		}
		b.WriteString("]")
	}
	return b.String()
}

// follow follows names as they change; each call of the result waits for the given line.
func follow(t *testing.T, c *api.Client, names ...string) (until func(want string)) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	lines := make(chan string, 100)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for n, err := range c.Names(ctx, api.NamesRequest{Names: names, Follow: true}) {
			if err != nil {
				lines <- err.Error()
				return
			}
			lines <- told(n)
		}
	}()
	t.Cleanup(func() { cancel(); <-done })
	return func(want string) {
		t.Helper()
		for last := "nothing"; ; {
			select {
			case last = <-lines:
				if last == want {
					return
				}
			case <-ctx.Done():
				t.Fatalf("not told %q, but last %q", want, last)
			}
		}
	}
}

func TestNamesLeadToWhatIsWell(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.alive(machineB)
	until := follow(t, r.client, "API", "nobody")
	until("nobody")
	r.mustSubmit(apiUnit, api.TargetLaunched, "api@1.service", "api@2.service")
	r.assign(machineA, "api@1.service", registry.Target_LAUNCHED)
	r.assign(machineB, "api@2.service", registry.Target_LAUNCHED)
	until("api [api@1.service alpha 8090/tcp: it is starting] [api@2.service beta 8090/tcp: it is starting]")
	r.observe(machineA, "api@1.service", "active", "running")
	until("api [api@1.service alpha 8090/tcp] [api@2.service beta 8090/tcp: it is starting]")
	r.observe(machineB, "api@2.service", "active", "running")
	until("api [api@1.service alpha 8090/tcp] [api@2.service beta 8090/tcp]")
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineB))})
	until("api [api@1.service alpha 8090/tcp] [api@2.service beta 8090/tcp: its machine is silent]")
	r.write(registry.Op{Delete: registry.Single(registry.AssignmentKey(machineA, "api@1.service"))})
	until("api [api@1.service alpha 8090/tcp: the cluster knows nothing of it] [api@2.service beta 8090/tcp: its machine is silent]")
	r.write(registry.Op{Delete: registry.Single(registry.AliveKey(machineA))})
	until("api [api@1.service  8090/tcp: it is on no machine] [api@2.service beta 8090/tcp]") // no machine is heard from: a doubtful place is better than none
}

// A name that is first asked for after its units have moved around leads to where they
// are now.
func TestUnitsThatMoved(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.alive(machineB)
	r.mustSubmit(apiUnit, api.TargetLaunched, "api.service")
	for _, m := range []registry.MachineID{machineA, machineB, machineA} {
		r.assign(m, "api.service", registry.Target_LAUNCHED)
		r.observe(m, "api.service", "active", "running")
		until := follow(t, r.client, "api")
		until("api [api.service " + map[registry.MachineID]string{machineA: "alpha", machineB: "beta"}[m] + " 8090/tcp]")
		r.write(registry.Op{Delete: registry.Single(registry.AssignmentKey(m, "api.service"))}, registry.Op{Delete: registry.Single(registry.ObservedKey(m, "api.service"))})
		until("api [api.service  8090/tcp: it is on no machine]")
	}
}

// A control machine that has lost the others tells what it knew, and that it is old.
func TestOldNamesSaySo(t *testing.T) {
	t.Parallel() // it waits for a while
	r := impatientRig(t)
	r.mustSubmit(apiUnit, api.TargetLaunched, "api.service")
	r.store.Cut()
	var lines []string
	var last error
	for n, err := range r.client.Names(t.Context(), api.NamesRequest{Names: []string{"api"}}) {
		if last = err; err == nil {
			lines = append(lines, told(n))
		}
	}
	if len(lines) != 1 || api.ExitCode(last) != api.ExitNoAnswer || !strings.Contains(last.Error(), "this is the state of") {
		t.Errorf("told %q, and then %v", lines, last)
	}
}

// Name= gives an additional name, and can't take one that another unit already has.
func TestNamesAreOneUnits(t *testing.T) {
	r := newRig(t)
	const db, postgres = "[Service]\nExecStart=/bin/db\n", "[Service]\nExecStart=/bin/postgres\n[X-Cluster]\nName=db\n"
	until := follow(t, r.client, "db")
	r.mustSubmit(db, api.TargetLaunched, "db.service")
	until("db [db.service : it is on no machine]")
	refused := func(text string, names ...unit.Name) {
		t.Helper()
		if _, err := r.submit(text, api.TargetLaunched, names...); err == nil || !strings.Contains(err.Error(), "db.service") || !strings.Contains(err.Error(), "postgres.service") {
			t.Errorf("%s: want both named, got %v", names, err)
		}
	}
	refused(postgres, "postgres.service")
	r.write(registry.Op{Delete: registry.Single(registry.UnitKey("db.service"))})
	until("db")
	r.mustSubmit(postgres, api.TargetLaunched, "postgres.service")
	until("db [postgres.service : it is on no machine]")
	refused(db, "db.service")
	r.mustSubmit(postgres, api.TargetLaunched, "postgres.service") // once more
	r.write(registry.Op{Delete: registry.Single(registry.UnitKey("postgres.service"))})
	until("db")
	r.mustSubmit(postgres, "", "pg@.service")
	r.mustSubmit(postgres, api.TargetLaunched, "pg@1.service", "pg@2.service") // it is the template's
}

// Once a unit has lost its further name, its machines no longer matter to the followers of
// that name.
func TestDeclaredNameIsGivenUp(t *testing.T) {
	r := newRig(t)
	until := follow(t, r.client, "db")
	r.mustSubmit("[Service]\nExecStart=/bin/postgres\n[X-Cluster]\nName=db\n", api.TargetLaunched, "postgres.service")
	r.assign(machineA, "postgres.service", registry.Target_LAUNCHED)
	r.observe(machineA, "postgres.service", "active", "running")
	until("db [postgres.service alpha]")
	r.write(registry.Op{Delete: registry.Single(registry.UnitKey("postgres.service"))})
	until("db")
}

// A unit that changes all the time is reported at once, then from time to time, and finally in its
// last state.
func TestManyChangesOfOneName(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(apiUnit, api.TargetLaunched, "api.service")
	r.assign(machineA, "api.service", registry.Target_LAUNCHED)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	begun, lines, last := time.Now(), 0, ""
	for n, err := range r.client.Names(ctx, api.NamesRequest{Names: []string{"api"}, Follow: true}) {
		if err != nil {
			t.Fatalf("last told %q: %v", last, err)
		}
		if lines++; lines == 1 {
			for i := range 100 {
				r.observe(machineA, "api.service", []string{"active", "failed"}[i%2], "running")
			}
			r.observe(machineA, "api.service", "deactivating", "stop")
		}
		if last = told(n); last == "api [api.service alpha 8090/tcp: it is deactivating]" {
			break
		}
	}
	if most := int(time.Since(begun)/(100*time.Millisecond)) + 2; lines > most {
		t.Errorf("told %d times in %v", lines, time.Since(begun))
	}
}

// The socket for look-ups answers those, on every machine, and nothing else.
func TestNamesHaveTheirOwnSocket(t *testing.T) {
	r := newRig(t)
	r.server.MachineAt = func(address string) (registry.MachineID, bool) { return machineA, address == "127.0.0.1" }
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "n"), Net: "unix"})
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.server.ServeNames(ctx, l) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	c := r.dial("unix://"+l.Addr().String(), nil)
	follow(t, c, "api")("api")
	if _, err := c.Units(t.Context()); err == nil {
		t.Error("units are listed for everybody")
	}
	if _, err := r.submit(web, api.TargetLaunched, "web.service"); err != nil {
		t.Error(err)
	}
	r.mustSubmit("[Service]\nExecStart=/bin/postgres\n[X-Cluster]\nName=db\n", api.TargetLaunched, "postgres.service")
	r.assign(machineA, "postgres.service", registry.Target_LAUNCHED)
	r.observe(machineA, "postgres.service", "active", "running")
	for address, want := range map[string]string{"127.0.0.1": "db [postgres.service alpha], postgres [postgres.service alpha]", "192.0.2.1": ""} {
		var found []string
		for n, err := range c.NamesAt(t.Context(), address) {
			must(t, err)
			found = append(found, told(n))
		}
		slices.Sort(found)
		if got := strings.Join(found, ", "); got != want {
			t.Errorf("at %s are %q, want %q", address, got, want)
		}
	}
}

// first is what a name leads to for somebody who has not followed it.
func (r *rig) first(name string) string {
	r.t.Helper()
	var found api.NamedUnits
	for n, err := range r.client.Names(r.ctx, api.NamesRequest{Names: []string{name}}) {
		must(r.t, err)
		found = n
	}
	return told(found)
}

// running has a unit run on machine A with a text, which is assigned to it there.
func (r *rig) running(name unit.Name, text string) {
	file := string(unit.HashOf([]byte(text)))
	r.put(registry.AssignmentKey(machineA, name), &registry.Assignment{Target: registry.Target_LAUNCHED, File: file})
	r.put(registry.ObservedKey(machineA, name), &registry.Observed{Active: "active", File: file, Incarnation: "boot-" + string(machineA)})
}

func TestNamesDescribeTheRunningCopy(t *testing.T) {
	r := newRig(t)
	const newer = "[Container]\nImage=api\nPublishPort=65535:80\nPublishPort=127.0.0.2:9000:90\n"
	r.mustSubmit(apiUnit, api.TargetLaunched, "other.service") // keeps the older file
	r.mustSubmit(newer, api.TargetLaunched, "api.service")
	r.running("api.service", apiUnit)
	until := follow(t, r.client, "api")
	until("api [api.service alpha 8090/tcp]")
	r.put(registry.AssignmentKey(machineA, "api.service"), &registry.Assignment{Target: registry.Target_LAUNCHED, File: string(unit.HashOf([]byte(newer)))})
	if got := r.first("api"); got != "api [api.service alpha 8090/tcp]" {
		t.Errorf("before the machine has restarted it: %s", got)
	}
	r.running("api.service", newer)
	until("api [api.service alpha 65535/tcp]")
}

func TestNamesWithCapitals(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, api.TargetLaunched, "My_App.service", "Web@A.service")
	r.running("My_App.service", web)
	for name, want := range map[string]string{"my_app": "my_app [My_App.service alpha]", "WEB": "web [Web@A.service : pin:unplaced"} {
		if got := r.first(name); !golden.Equal(t, got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	r.mustSubmit(web, api.TargetLaunched, "my_app.service")
	if got, want := r.first("my_app"), "my_app [My_App.service alpha: pin:two-spellings Name= my_app.service"; !golden.Equal(t, got, want) {
		t.Errorf("two spellings: %s, want %s", got, want)
	}
	if _, err := r.submit(web+"[X-Cluster]\nName=my_app\n", api.TargetLaunched, "shop.api.service"); err == nil {
		t.Error("a unit without a name of its own takes another's")
	}
}

// A timer is not its service, and a socket only adds its ports.
func TestNamesOfSocketsAndTimers(t *testing.T) {
	r := newRig(t)
	const timer, socket = "[Timer]\nOnCalendar=daily\n", "[Socket]\nListenStream=7000\n"
	until := follow(t, r.client, "web")
	r.mustSubmit(web, api.TargetLoaded, "web.service")
	r.mustSubmit(timer, api.TargetLaunched, "web.timer")
	r.running("web.timer", timer)
	r.assign(machineA, "web.service", registry.Target_LOADED)
	r.observe(machineA, "web.service", "inactive", "dead")
	until("web [web.service alpha: it is inactive]")
	r.mustSubmit(socket, api.TargetLaunched, "web.socket")
	r.running("web.socket", socket)
	until("web [web.service alpha 7000/tcp]")
}

func TestFollowedNameForgetsWhatIsGone(t *testing.T) {
	r := newRig(t)
	until := follow(t, r.client, "api")
	r.mustSubmit(apiUnit, api.TargetLaunched, "api@1.service")
	r.running("api@1.service", apiUnit)
	until("api [api@1.service alpha 8090/tcp]")
	for _, key := range []string{registry.UnitKey("api@1.service"), registry.AssignmentKey(machineA, "api@1.service"), registry.ObservedKey(machineA, "api@1.service")} {
		r.write(registry.Op{Delete: registry.Single(key)})
	}
	until("api")
}

// Aliases are known from the moment their unit is submitted.
func TestAliasesOfANetwork(t *testing.T) {
	r := newRig(t)
	until := follow(t, r.client, api.NetworkName("Stg"))
	until("network:stg")
	r.mustSubmit("[Container]\nImage=redis\nNetwork=Stg\nNetworkAlias=cache\n", "", "stg-cache.service")
	r.mustSubmit("[Container]\nImage=db\nNetwork=Stg\nContainerName=db\n", "", "db.service")
	until("network:stg cache systemd-stg-cache")
	r.write(registry.Op{Delete: registry.Single(registry.UnitKey("stg-cache.service"))})
	until("network:stg")
}

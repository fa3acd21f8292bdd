package main

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// TestWithoutAssembly runs the same containers by this nsrun and by one that is built as
// for a processor we have no assembly for, and compares all that a program in there sees
// and may do. TestScripts uses such an nsrun for everything else.
//
//test:slow it builds nsrun another way
func TestWithoutAssembly(t *testing.T) {
	b := newBench(t)
	plain := *b
	plain.by = build(t, "-tags=purego")
	t.Parallel() // it starts thousands of processes, one at a time
	for _, row := range []struct{ name, flags, args string }{
		{"with all its system calls", "--network=none", ""},
		{"as another user", "--network=none --user=7:8 --group-add=9", "quick"},
		{"with init", "--network=none --init", "quick"},
		{"without a user namespace", "--network=none --userns=host --cap-add=SYS_PTRACE", "quick"},
		{"with what flags ask for", "--network=none --cap-drop=ALL --cap-add=CHOWN --ulimit=nofile=100:200 --ulimit=core=0 --read-only --tmpfs=/tmp:size=1m " +
			"--hostname=other --sysctl=net.ipv4.ip_unprivileged_port_start=1 --shm-size=1m --security-opt=no-new-privileges -w /bin", "quick"},
	} {
		t.Run(row.name, func(t *testing.T) {
			here, there := *b, plain
			here.t, there.t = t, t
			compareReports(t, here.inspect(strings.Fields(row.flags), strings.Fields(row.args)...), there.inspect(strings.Fields(row.flags), strings.Fields(row.args)...))
		})
	}
	t.Run("in a running container", func(t *testing.T) {
		joined := func(b bench) report {
			b.t = t
			name := strings.ReplaceAll(filepath.Base(b.program()), ".", "-") + "-joined"
			run := b.nsrun("run", "--rm", "--network=none", "--name", name, "--rootfs", b.root(), "/bin/sleep", "1000")
			must(t, run.Start())
			defer run.Wait()
			defer func() { _ = b.nsrun("kill", name).Run() }()
			for until := time.Now().Add(20 * time.Second); b.nsrun("exec", name, "/bin/true").Run() != nil; {
				if time.Now().After(until) {
					t.Fatal("the container doesn't start")
				}
			}
			return readReport(t, b.nsrun("exec", name, "/bin/inspect", "quick"))
		}
		compareReports(t, joined(*b), joined(plain))
	})
}

// compareReports says what isn't the same, except for what differs from one
// container to the next in any case.
func compareReports(t *testing.T, assembly, plain report) {
	t.Helper()
	a, b := fieldsOf(t, assembly), fieldsOf(t, plain)
	for field, was := range a {
		if !reflect.DeepEqual(was, b[field]) {
			t.Errorf("%s: %v\nwithout assembly: %v", field, was, b[field])
		}
	}
}

// fieldsOf is a report as text, by field.
func fieldsOf(t *testing.T, r report) map[string]any {
	t.Helper()
	for name := range r.Namespaces {
		r.Namespaces[name] = "" // numbers of their own
	}
	for _, ids := range r.IDs {
		if ids[1] != "0" {
			ids[1] = "a range"
		}
	}
	data, err := json.Marshal(r)
	must(t, err)
	var fields map[string]any
	must(t, json.Unmarshal(data, &fields))
	return fields
}

package contexts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
)

// machinesOf reads "m1 control [LOGIN]; ...". Machine mN has the address 10.0.0.N.
func machinesOf(text string) (all []machinecalls.MachineLogin) {
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == ';' }) {
		w := append(strings.Fields(line), "")
		all = append(all, machinecalls.MachineLogin{ID: registry.MachineID(w[0]), Hostname: w[0], API: "10.0.0." + w[0][1:] + ":7421", Role: machinecalls.LoginRole(w[1]), Login: w[2]})
	}
	return all
}

func contextOf(t *testing.T, lines string) Context {
	t.Helper()
	c, err := parse("test", []byte("[Cluster]\n"+strings.ReplaceAll(lines, "; ", "\n")))
	must(t, err)
	return c
}

func TestOrder(t *testing.T) {
	const three = "Machine=m1 root@a; Machine=m2 root@b; Machine=m3 ada@c?sudo"
	for _, c := range []struct {
		name, context    string
		answers          string // ENDPOINT=MACHINE, the last one last
		before, machines string
		want             string
	}{{
		name:    "nothing is known yet",
		context: three,
		want:    "root@a root@b ada@c?sudo",
	}, {
		name:     "a certificate serves on the machines that others have added",
		context:  "Machine=m1 ada@a?tls",
		machines: "m1 control ssh://ada@a?sudo; m2 control ssh://ada@b?sudo; m3 control ssh://root@c",
		want:     "ada@a?tls ada@b?tls root@c?tls ada@10.0.0.2?tls ada@c?tls ada@10.0.0.3?tls",
	}, {
		name:     "the last one first",
		context:  three,
		answers:  "ssh://root@b=m2",
		machines: "m1 control; m2 control; m3 control",
		want:     "root@b root@a ada@c?sudo",
	}, {
		name:     "unless it has lost its role",
		context:  three,
		answers:  "ssh://root@a=m1",
		machines: "m1 spare; m2 control; m3 control",
		want:     "root@b ada@c?sudo root@a",
	}, {
		name:     "a configured endpoint that has lost its role is not first either",
		context:  "Endpoint=ssh://m1",
		answers:  "ssh://m1=m1",
		machines: "m1 spare; m2 control",
		want:     "m2 m1 10.0.0.2",
	}, {
		name:     "no worker, and no removed machine",
		context:  three,
		machines: "m2 control; m3 never",
		want:     "root@b",
	}, {
		name:     "the second machine of two may be recovered",
		context:  three,
		machines: "m1 spare; m2 control",
		want:     "root@b root@a",
	}, {
		name:     "no ordinary machine that others have added",
		context:  "Machine=m1 root@a",
		machines: "m1 control; m2 spare root@b",
		want:     "root@a",
	}, {
		name:     "the cluster can't redirect a login of the user's",
		context:  "Machine=m1 root@a",
		machines: "m1 control root@elsewhere",
		want:     "root@a",
	}, {
		name:     "added from another laptop, with shared accounts",
		context:  "Machine=m1 root@a",
		machines: "m1 control root@a; m2 control ubuntu@b:2222?sudo",
		want:     "root@a ubuntu@b:2222?sudo root@b:2222 root@10.0.0.2",
	}, {
		name:     "with personal accounts",
		context:  "Endpoint=ssh://bob@a?sudo",
		answers:  "ssh://bob@a?sudo=m1",
		machines: "m1 control ada@a; m2 control ada@b",
		want:     "bob@a?sudo bob@b?sudo bob@10.0.0.2?sudo",
	}, {
		name:     "joined by hand",
		context:  "Machine=m1 ada@m1.example.org:2222",
		machines: "m1 control; m2 control",
		want:     "ada@m1.example.org:2222 ada@m2.example.org:2222 ada@10.0.0.2:2222",
	}, {
		name:     "names are derived as before when the first machine has left",
		context:  "Machine=m1 ada@m1.example.org",
		before:   "m1 control; m2 control",
		machines: "m2 control",
		want:     "ada@m2.example.org ada@10.0.0.2",
	}, {
		name:     "https stays https, by the user's name for a machine",
		context:  "Endpoint=https://a:443",
		answers:  "https://a:443=m1 https://10.0.0.3:7421=m3",
		machines: "m1 control root@a; m2 spare root@b; m3 control",
		want:     "https://10.0.0.3:7421 https://a:443 https://10.0.0.2:7421 https://10.0.0.1:7421",
	}, {
		name:     "the user's endpoints come before private addresses",
		context:  "Endpoint=https://a:443,https://b:443",
		answers:  "https://a:443=m1",
		machines: "m1 control; m2 control",
		want:     "https://a:443 https://b:443 https://10.0.0.2:7421 https://10.0.0.1:7421",
	}, {
		name:     "an endpoint that is only in the memory is not used",
		context:  "Machine=m1 root@a",
		answers:  "ssh://earlier=m1",
		machines: "m1 control",
		want:     "root@a",
	}} {
		context, m := contextOf(t, c.context), Memory{Reached: map[string]registry.MachineID{}, Machines: machinesOf(c.before)}
		for answer := range strings.FieldsSeq(c.answers) {
			endpoint, machine, _ := strings.Cut(answer, "=")
			m.Last, m.Reached[endpoint] = endpoint, registry.MachineID(machine)
		}
		for range 2 {
			m = context.Learn(m, machinesOf(c.machines))
			if got := strings.ReplaceAll(strings.Join(context.Order(m), " "), "ssh://", ""); got != c.want {
				t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
			}
		}
	}
}

func TestTheOnlyReachableMachineStaysFirst(t *testing.T) {
	c := contextOf(t, "Endpoint=ssh://m1")
	m := Memory{Last: "ssh://m1", IsDetour: true, Reached: map[string]registry.MachineID{"ssh://m1": "m1"}}
	for _, step := range [][2]string{{"m1 spare; m2 control", "ssh://m1"}, {"m1 control", "ssh://m1"}, {"m1 spare; m2 control", "ssh://m2"}} {
		if m = c.Learn(m, machinesOf(step[0])); c.Order(m)[0] != step[1] {
			t.Errorf("%s: %v, want %s first", step[0], c.Order(m), step[1])
		}
	}
}

func TestOddTextOfAServerMakesNoEndpoint(t *testing.T) {
	c := contextOf(t, "Machine=m1 root@m1; Endpoint=https://10.0.0.1:7421")
	for _, text := range []string{"", "-oProxyCommand=x", "-J", "a b", "$(id)", "`id`", "a,unix:///s", "a\nb", "a?x", "%h", "a'b"} {
		m := Memory{Last: "ssh://" + text, Machines: append(machinesOf("m1 control"),
			machinecalls.MachineLogin{ID: "m2", Role: machinecalls.RoleControl, Hostname: text, API: text + ":7421",
				Login: "ssh://" + text})}
		if got := strings.Join(c.Order(m), " "); got != "https://10.0.0.1:7421 ssh://root@m1" {
			t.Errorf("%q: %s", text, got)
		}
	}
}

func TestLargeClusterIsNotTriedInFull(t *testing.T) {
	var m Memory
	for i := range 200 {
		m.Machines = append(m.Machines, machinesOf(fmt.Sprintf("m%d spare", i))...)
	}
	m.Machines[199].Role = machinecalls.RoleControl
	got := contextOf(t, "Endpoint=https://a:443").Order(m)
	if len(got) != 1+machinecalls.LoginCandidatesMax || got[1] != "https://10.0.0.199:7421" {
		t.Error(got)
	}
}

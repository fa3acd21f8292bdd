package upgradecmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
)

func TestWhatAMachineNeeds(t *testing.T) {
	has := func(pkg, program, running string) func(*machine) {
		return func(m *machine) { m.facts.Installed, m.services.version, m.Software = pkg, program, running }
	}
	current := has(newVersion, newVersion, newVersion)
	for _, c := range []struct {
		name  string
		given func(*machine)
		want  string
	}{
		{"an older package", has(oldVersion, oldVersion, oldVersion), "install"},
		{"without a package", has("", oldVersion, oldVersion), "install"},
		{"a release candidate", has("0.6.0~rc1", "0.6.0-rc1", "0.6.0-rc1"), "install"},
		{"the same package", current, "keep"},
		{"a package that is only unpacked", has("", newVersion, oldVersion), "install"},
		{"a package whose script has not ended", has("", newVersion, newVersion), "install"},
		{"an installation that has just ended", has(newVersion, newVersion, oldVersion), "keep"},
		{"a proxy that was not restarted", func(m *machine) { current(m); m.services.outdated = []string{"proxy"} }, "install"},
		{"a failed clusterd", func(m *machine) { current(m); m.services.state = "failed" }, "install"},
		{"a newer release", has("0.10.0", "0.10.0", "0.10.0"), "m1: it has 0.10.0, which is newer"},
		{"a newer build", has("0.6.0+2027.ab", "", ""), "m1: it has 0.6.0+2027.ab, which is newer"},
		{"a newer release without a package", has("", "0.7.0", "0.7.0"), "m1: it has 0.7.0, which is newer"},
		{"another processor", func(m *machine) { m.facts.Arch = "arm64" }, "m1: there is no .deb package for arm64"},
		{"another prefix", func(m *machine) { m.services.program = "/opt/bin/clusterd" }, `m1: its clusterd.service starts "/opt/bin/clusterd"`},
		{"a policy against restarts", func(m *machine) { m.services.forbidden = true }, "m1: its /usr/sbin/policy-rc.d"},
		{"that policy, and nothing to do", func(m *machine) { current(m); m.services.forbidden = true }, "keep"},
		{"a stopped clusterd", func(m *machine) { m.services.state = "inactive" }, "m1: its clusterd is stopped"},
		{"a full disk", func(m *machine) { m.facts.FreeBytes-- }, "m1: 511 MiB of its disk are free"},
		{"a full disk, and nothing to do", func(m *machine) { current(m); m.facts.FreeBytes = 0 }, "keep"},
		{"no login", func(m *machine) { m.unreached = errors.New("no login") }, "m1: no login"},
		{"no login, but upgraded by hand", func(m *machine) { m.unreached, m.Software = errors.New("no login"), newVersion }, "keep"},
	} {
		m := oldMachine("m1")
		c.given(&m)
		p, err := newPlan([]machine{m}, packages)
		got := fmt.Sprint(strings.Repeat("install", len(p.steps)), strings.Repeat("keep", len(p.current)), err)
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestNoReleaseIsSkipped(t *testing.T) {
	for _, row := range []struct {
		name, release, state string
		isRefused            bool
	}{
		{"the previous release", version.Previous.String(), api.StateAlive, false},
		{"an earlier one", (version.Previous - 1).String(), api.StateAlive, true},
		{"one that reports no number", version.Number(0).String(), api.StateAway, true},
		{"a control machine that lists no releases", "", api.StateAlive, true},
		{"a dead machine", version.Number(0).String(), api.StateDead, false},
	} {
		err := CheckReleases([]api.Machine{{Hostname: "m1", Software: "x", Release: row.release, State: row.state}})
		if (err != nil) != row.isRefused || err != nil && !strings.Contains(err.Error(), api.WayForward) {
			t.Errorf("%s: %v", row.name, err)
		}
	}
}

func TestPlanWarns(t *testing.T) {
	control, chosen, other, upgraded := oldMachine("m1"), oldMachine("m2"), oldMachine("m3"), oldMachine("m4")
	control.Member = true
	upgraded.Software = newVersion
	p, err := newPlan([]machine{chosen}, packages)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(p.warnings([]api.Machine{control.Machine, chosen.Machine, other.Machine, upgraded.Machine}), "\n")
	const want = `m1 is not chosen, and stays at 0.5.0; it is a control machine, and those should be upgraded first
m3 is not chosen, and stays at 0.5.0`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// Each letter is a machine: c is a control machine, d one that is down, and w another machine.
func TestFirstMachineCanBeSpared(t *testing.T) {
	for cluster, want := range map[string]bool{
		"c": true, "cw": true, "ccc": true, "dcc": true, "wccd": true, "ccccd": true, "www": true,
		"ccd": false, "ccdww": false, "cccd": false, "cccdd": false,
	} {
		var h health
		for i, kind := range cluster {
			m := oldMachine(fmt.Sprint("m", i)).Machine
			m.Member = kind != 'w'
			if kind == 'd' {
				m.State = api.StateDead
			}
			h.machines = append(h.machines, m)
		}
		if err := h.canSpare(machine{Machine: h.machines[0]}); (err == nil) != want {
			t.Errorf("%s: %v", cluster, err)
		}
	}
}

func TestLoginsOfTheCommandLine(t *testing.T) {
	all := []api.Machine{{ID: "a1", Hostname: "m1", Address: "192.0.2.1"}, {ID: "a2", Hostname: "m2", Address: "2001:db8::2"}}
	for flags, want := range map[string]string{
		"root@":                 "ssh://root@192.0.2.1 ssh://root@[2001:db8::2]",
		"m2=ann@b:2222 root@":   "ssh://root@192.0.2.1 ssh://ann@b:2222",
		"192.0.2.1=alias a2=b":  "ssh://alias ssh://b",
		"root@b":                "write MACHINE=USER@HOST",
		"m3=root@c":             "no machine m3",
		"m1=":                   "not a host name",
		"m1=root:password@host": "leave the password out",
	} {
		given, err := parseLogins(all, strings.Fields(flags))
		if got := fmt.Sprintln(given["a1"].Endpoint(), given["a2"].Endpoint(), err); !strings.Contains(got, want) {
			t.Errorf("%s: %swant %s", flags, got, want)
		}
	}
}

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/functional/testutil/golden"
	docker "github.com/clusterd/clusterd/unit/run"
)

func TestParse(t *testing.T) {
	for _, row := range []struct{ args, want string }{
		{"busybox", "rest=busybox"},
		{"--name web busybox -e X", "name=web rest=busybox -e X"},
		{"--name=web busybox", "name=web rest=busybox"},
		{"-name web -rm busybox", "name=web rm rest=busybox"},
		{"-name=web busybox", "name=web rest=busybox"},
		{"-e A=1 -eB=2 --env=C=3 -e=D=4 busybox", "env=A=1 B=2 C=3 D=4 rest=busybox"},
		{`-e A="x"=y=z -e B= busybox`, `env=A="x"=y=z B= rest=busybox`},
		{"-i --rm busybox", "stdin rm rest=busybox"},
		{"--rm=false busybox", "rest=busybox"},
		{"--rm=maybe busybox", "--rm=maybe: pin:not-a-boolean"},
		{"-iw /srv busybox", "stdin workdir=/srv rest=busybox"},
		{"-iw/srv busybox", "stdin workdir=/srv rest=busybox"},
		{"-u0 -h box busybox", "user=0 hostname=box rest=busybox"},
		{"--net host busybox", "network=host rest=busybox"},
		{"-- -odd", "rest=-odd"},
		{"--name", "--name: pin:no-value"},
		{"-w", "-w: pin:no-value-short"},
		{"--frob busybox", "--frob: pin:unknown"},
		{"-x busybox", "-x: pin:unknown-short"},
		{"-it busybox", "stdin tty rest=busybox"},
		{"-d busybox", "-d: pin:detach Type=notify systemd-run"},
		{"--network=bridge:name=x busybox", "--network: pin:network-option name=x"},
		{"-m 1g busybox", "-m: pin:memory MemoryMax="},
		{"--restart always busybox", "--restart=always: pin:restart Restart=always"},
		{"--stop-timeout x busybox", "--stop-timeout: pin:not-seconds x -1"},
		{"--stop-timeout 7 busybox", "stop=7s rest=busybox"},
		{"--stop-timeout 0 busybox", "stop=1ns rest=busybox"},
		{"--stop-timeout=-1 busybox", "stop=596523h14m7s rest=busybox"},
	} {
		o := &runOptions{}
		rest, err := parseRun(o, strings.Fields(row.args))
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			got = describe(o, rest)
		}
		if !golden.Equal(t, got, row.want) {
			t.Errorf("%s:\n got %s\nwant %s", row.args, got, row.want)
		}
	}
}

func describe(o *runOptions, rest []string) string {
	var parts []string
	add := func(name, value string) {
		if value != "" {
			parts = append(parts, name+"="+value)
		}
	}
	if o.spec.Stdin {
		parts = append(parts, "stdin")
	}
	if o.spec.TTY {
		parts = append(parts, "tty")
	}
	add("name", o.spec.Name)
	if o.spec.Remove {
		parts = append(parts, "rm")
	}
	add("env", strings.Join(o.env, " "))
	add("workdir", o.spec.WorkDir)
	add("user", o.spec.User)
	add("hostname", o.spec.Hostname)
	add("network", o.spec.Network)
	if o.stopAfter != 0 {
		add("stop", o.stopAfter.String())
	}
	add("rest", strings.Join(rest, " "))
	return strings.Join(parts, " ")
}

func FuzzParse(f *testing.F) {
	f.Add("-it\x00--name\x00web\x00-e=A\x00--\x00x")
	f.Add("-\x00--\x00-=\x00--=")
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, "\x00")
		for name, read := range map[string]func([]string) ([]string, error){
			"run": func(args []string) ([]string, error) { return parseRun(&runOptions{}, args) },
			"ps":  func(args []string) ([]string, error) { return parse(psFlags(&psOptions{}), args, true) },
		} {
			if rest, err := read(slices.Clone(args)); err == nil && len(rest) > len(args) {
				t.Fatalf("%s %q: %d arguments became %d", name, args, len(args), len(rest))
			}
		}
	})
}

// TestFlagsOfRun: package unit/run knows each flag that run has, and says why for
// all others.
func TestFlagsOfRun(t *testing.T) {
	flags := runFlags(&runOptions{})
	for _, f := range flags {
		switch row := docker.Find(f.long); {
		case row == nil:
			t.Errorf("--%s: give it a row in unit/run/flags.go, which says what a unit does of it", f.long)
		case row.Why != "":
			t.Errorf("--%s: nsrun does it, and unit/run/flags.go says why not: %s", f.long, row.Why)
		case (f.text != nil) != (row.Value != "") || (f.text != nil) == (f.set != nil):
			t.Errorf("--%s: it takes a value here or in unit/run/flags.go, not in both", f.long)
		}
	}
	for _, row := range docker.Flags {
		if row.Why == "" && named(flags, row.Name) == nil {
			t.Errorf("--%s: unit/run/flags.go says that nsrun does it; give it a line in runFlags, or a reason there", row.Name)
		}
	}
}

func TestAskedMounts(t *testing.T) {
	here, err := filepath.Abs("data")
	must(t, err)
	o := &runOptions{
		volumes: []string{"./data:/a", ".:/here", "box:/b", "/c"}, tmpfs: []string{"/d:size=1m"},
		mountings: []string{"type=tmpfs,target=/e", "type=bind,source=/srv,target=/f"}, devices: []string{"-/dev/fuse"},
	}
	must(t, o.parseMounts())
	var got []string
	for _, v := range o.spec.Volumes {
		got = append(got, fmt.Sprint(v.Source, v.Name, " at ", v.Target, ", exists ", v.Exists, ", fill ", v.Fill))
	}
	got = append(got, fmt.Sprint(o.spec.Tmpfs, o.spec.Devices[0].Optional))
	want := here + " at /a, exists false, fill false|" + filepath.Dir(here) + " at /here, exists false, fill false|box at /b, exists false, fill true| at /c, exists false, fill true|/srv at /f, exists true, fill false|[{/d size=1m} {/e }] true"
	if strings.Join(got, "|") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, "|"), want)
	}
	o = &runOptions{volumes: []string{"/run:/run"}}
	if err := o.parseMounts(); !golden.Matches(t, err, "dangerous --volume=/run:/run") {
		t.Error(err)
	}
}

func TestArgv(t *testing.T) {
	config := image.Config{Entrypoint: []string{"/entry", "-x"}, Cmd: []string{"serve"}}
	given := func(v string) []string {
		o := &runOptions{}
		if _, err := parseRun(o, []string{"--entrypoint", v}); err != nil {
			t.Fatal(err)
		}
		o.splitEntrypoint()
		return o.entrypoint
	}
	for _, row := range []struct {
		name       string
		config     image.Config
		entrypoint []string
		command    string
		want       string
	}{
		{"the image's own", config, nil, "", "/entry -x serve"},
		{"a command takes the place of the image's", config, nil, "status", "/entry -x status"},
		{"another entry point drops both", config, given("/other"), "", "/other"},
		{"another entry point with arguments", config, given("/other"), "a b", "/other a b"},
		{"another entry point that is a list", config, given(`["/bin/sh", "-c"]`), "a", "/bin/sh -c a"},
		{"a program that is called like the beginning of a list", config, given("["), "a = a ]", "[ a = a ]"},
		{"no entry point", config, given(""), "ls", "ls"},
		{"only a command", image.Config{Cmd: []string{"sh"}}, nil, "", "sh"},
		{"an empty entry point is none", image.Config{Entrypoint: []string{""}, Cmd: []string{"serve"}}, nil, "", "serve"},
		{"an empty entry point is none for a given command", image.Config{Entrypoint: []string{""}, Cmd: []string{"serve"}}, nil, "echo given", "echo given"},
		{"an empty entry point, and another", image.Config{Entrypoint: []string{""}, Cmd: []string{"serve"}}, given("/other"), "a", "/other a"},
		{"an entry point that only begins empty is one", image.Config{Entrypoint: []string{"", "x"}}, nil, "a", " x a"},
	} {
		if got := strings.Join(argv(row.config, row.entrypoint, strings.Fields(row.command)), " "); got != row.want {
			t.Errorf("%s: %s, want %s", row.name, got, row.want)
		}
	}
}

func TestVolumeTargets(t *testing.T) {
	got := image.VolumePaths(map[string]struct{}{"data": {}, "/data": {}, "/var/lib/x/": {}, "./a/b": {}, "../up": {}, "/srv": {}})
	if want := "/a/b /data /srv /up /var/lib/x"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestUnitOf(t *testing.T) {
	for text, want := range map[string]string{
		"0::/system.slice/web.service":                                          "web.service",
		"0::/system.slice/web@1.service/inner":                                  "web@1.service",
		"0::/user.slice/user-0.slice/session-1.scope":                           "",
		"9:name=systemd:/system.slice/web.service\n8:pids:/other.service\n0::/": "web.service",
		"8:pids:/system.slice/web.service":                                      "",
		"0::/user.slice/user-1.slice/user@1.service/app.slice/_odd.service":     "odd.service",
		"": "",
	} {
		if got := unitOf(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestEnvironment(t *testing.T) {
	t.Setenv("NSRUN_TEST_PASSED", "on")
	file := filepath.Join(t.TempDir(), "env")
	must(t, os.WriteFile(file, []byte("\ufeffA=file\nB=file\nNSRUN_TEST_PASSED\nNSRUN_TEST_ABSENT\n"), 0o600))
	o := &runOptions{env: []string{"B=flag", "NOT_SET_ANYWHERE"}, envFiles: []string{file}}
	o.spec.Hostname = "box"
	got, err := o.environment([]string{"A=image", "PATH=/bin"})
	if want := "A=file PATH=/bin B=flag NSRUN_TEST_PASSED=on container=docker HOSTNAME=box"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("%q, %v; want %s", got, err, want)
	}
}

package unit

import (
	"fmt"
	"strings"
	"testing"
)

func parseService(t *testing.T, lines string) *File {
	t.Helper()
	f, err := Parse("a.service", []byte("[Service]\n"+lines+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func inShell(script string) string { return "ExecStart=/bin/sh -c '" + script + "'" }

func TestDelegation(t *testing.T) {
	const limited = "MemoryMax=1G [memory=1g]"
	for _, test := range []struct{ name, lines, want string }{
		{"after other commands", inShell(`Z=$(echo "a b"); docker run -e "Z=$Z" --memory="1g" app`), limited},
		{"on continued lines", inShell("\\\n export A=`id`; \\\n docker run \\\n -m 1g app"), limited},
		{"behind keywords and wrappers", inShell("if true; then A=b exec nice docker container run -m 1g app; fi"), limited},
		{"behind a wrapper alone", "ExecStart=/usr/bin/env docker run -m 1g app", limited},
		{"behind a variable with flags", inShell("docker run $$LINKS -m 1g $(cat more) coco/app:$V"), limited},
		{"behind a variable with the image", inShell("docker run $IMAGE -m 1g"), "[]"},
		{"a value from the script", inShell("M=1g; docker run -m $$M app"), limited},
		{"a value from the unit", "Environment=M=1g\n" + inShell("docker run -m ${M} app"), limited},
		{"an unknown value", inShell("docker run -m $M app"), "[] refused"},
		{"the unit's own limit wins", "MemoryMax=2G\n" + inShell("docker run -m $M app"), "[memory]"},
		{"the same limit twice", inShell("docker run -m 1g a || docker run -m 1g b"), limited},
		{"two limits", inShell("docker run -m 1g a && docker run -m 2g b"), limited + " refused"},
		{"the same limit beforehand", "ExecStartPre=docker run -m 1g a\n" + inShell("docker run -m 1g b"), limited},
		{"a limit only beforehand", "ExecStartPre=docker run -m 1g a\nExecStart=/bin/true", "[] refused"},
		{"a wrong value", inShell("docker run -m much app"), "[] refused"},
		{"sudo drops the environment", inShell("sudo docker run -m 1g app"), "[] refused"},
		{"a job", "Type=oneshot\nExecStart=docker run -m 1g app", limited},
		{"a job is not restarted", "Type=oneshot\n" + inShell("docker run --restart=always app"), "[] refused"},
		{"the main process", "ExecStart=docker run -m 1g app", "[]"},
		{"other places", inShell("echo docker run -m 1g a; ssh m docker run -m 1g a; systemd-run docker run -m 1g a"), "[]"},
		{"what nsrun does itself", inShell("docker run --ulimit nofile=9 --restart=no app -m 1g"), "[]"},
		{
			"with swap", inShell("docker run --memory-swap=3k -m 1k app"),
			"MemoryMax=1K MemorySwapMax=2048 [memory-swap=3k memory=1k]",
		},
	} {
		d := RunsOf(parseService(t, test.lines)).Delegation(anyRuntime)
		var got []string
		for _, s := range d.Settings {
			got = append(got, s.Key+"="+s.Text)
		}
		got = append(got, fmt.Sprint(d.Accepted))
		if len(d.refusals) > 0 {
			got = append(got, "refused")
		}
		if text := strings.Join(got, " "); text != test.want {
			t.Errorf("%s: got %s, want %s", test.name, text, test.want)
		}
	}
}

func TestPlacementSeesAContainerInAShell(t *testing.T) {
	f := parseService(t, inShell("docker run -m 1g -p 8080:80 app; echo ended"))
	needs, err := f.Resources("a.service")
	if err != nil || needs.Memory.Amount != 1<<30 {
		t.Errorf("it needs %v of memory, %v", needs.Memory, err)
	}
	if ports := fmt.Sprint(f.Ports("a.service")); ports != "[]" {
		t.Errorf("its ports %s could take a running unit off its machine", ports)
	}
}

func TestOrdinaryScriptsGetNoWarning(t *testing.T) {
	for _, script := range []string{
		`export V=$(etcdctl get /v); docker run --rm --name %p_$(uuidgen) -P --memory="256m" -e "A=$A" coco/app:$V`,
		"cd /srv && docker run --env-file app.env -v ~/data:/data -$FLAGS app",
		"docker run --rm >/dev/null app 2>&1 | logger -t docker run",
		"docker inspect a >/dev/null || docker run --detach=false app",
	} {
		if problems := parseService(t, inShell(script)).Check("a.service", CheckOptions{}); len(problems) > 0 {
			t.Errorf("%s: %v", script, problems)
		}
	}
}

func FuzzScript(f *testing.F) {
	f.Add(`A=1g; if true; then exec docker run $X -m "$A" -p 80:80 a/b:$(cat v); fi`)
	f.Fuzz(func(t *testing.T, script string) {
		file, err := Parse("a.service", []byte("[Service]\n"+inShell(script)+"\n"))
		if err != nil {
			return
		}
		file.Check("a.service", CheckOptions{})
		for _, s := range RunsOf(file).Delegation(anyRuntime).Settings {
			if strings.Contains(s.Text, "\n") {
				t.Fatalf("%s=%q would add a line to the drop-in", s.Key, s.Text)
			}
		}
	})
}

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestInstalledProgramWorks(t *testing.T) {
	needsContainers(t)
	dir := t.TempDir()
	program := filepath.Join(dir, "nsrun")
	buildAs(t, program, ".")
	nsrun := func(args ...string) (string, int) {
		cmd := exec.Command(program, args...)
		cmd.Env = []string{"PATH=/usr/bin:/bin", "NSRUN_DIR=" + filepath.Join(dir, "state")}
		out, err := cmd.CombinedOutput()
		if _, ended := err.(*exec.ExitError); err != nil && !ended {
			t.Fatal(err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}
	busybox(t, filepath.Join(dir, "root"))
	profile := filepath.Join(dir, "profile.json")
	must(t, os.WriteFile(profile, []byte(`{"defaultAction":"SCMP_ACT_ALLOW","syscalls":[{"names":["sethostname"],"action":"SCMP_ACT_ERRNO"}]}`), 0o644))
	for _, row := range []struct {
		args string
		code int
		want string
	}{
		{"run --network=none --name kept --rootfs " + dir + "/root sh -c exit\t4", 4, ""},
		{`run --network=none --rm --entrypoint ["/bin/sh","-c"] --rootfs ` + dir + "/root exit\t5", 5, ""},
		{"ps -a --format {{.Names}}", 0, "kept\n"},
		{"inspect -f {{.State.ExitCode}} kept", 0, "4\n"},
		{"container ls -aq --filter name=kept --no-trunc", 0, ""},
		{"rm kept", 0, "kept\n"},
		{"run --help", 0, "--volume"},
		{"rm --help", 0, "--force"},
		{"help", 0, "run a program in a new container"},
		{"", 0, "run a program in a new container"},
		{"--version", 0, "nsrun "},
		{"rnu", 1, "did you mean"},
		{"swarm", 1, "there is no daemon"},
		{"run --network=none --rm --security-opt seccomp=" + profile + " --rootfs " + dir + "/root hostname", 0, "\n"},
		{"run --network=none --rm --security-opt seccomp=" + profile + ".gone --rootfs " + dir + "/root hostname", 125, "no such file"},
	} {
		var args []string
		for _, a := range strings.Fields(strings.ReplaceAll(row.args, "\t", "\x00")) {
			args = append(args, strings.ReplaceAll(a, "\x00", " "))
		}
		if out, code := nsrun(args...); code != row.code || !strings.Contains(out, row.want) {
			t.Errorf("nsrun %s: exit %d, want %d\n%s", row.args, code, row.code, out)
		}
	}
}

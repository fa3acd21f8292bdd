package pipedrun

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	Main()
	m.Run()
}

// startsService stands for a systemd-run on a machine without a bus.
const startsService = `while [ "$1" != -- ]; do
	case $1 in --wait | --pipe | --pty) echo Failed to connect to bus; exit 1; esac
	shift
done
shift
"$@" </dev/null >/dev/null 2>&1 &
`

func TestJob(t *testing.T) {
	sh := func(script string) []string { return []string{"sh", "-c", script} }
	piped := func(argv ...string) Job { return Job{Pipe: true, Argv: argv} }
	mixed := piped(sh("trap 'kill $!; exit 7' TERM; sleep 30 & kill $PPID; wait")...)
	mixed.Flags = []string{"--property=KillMode=mixed"}
	for _, c := range []struct {
		name, systemdRun string
		job              Job
		exit             int
		stdout, stderr   string
	}{
		{"streams and code", startsService, piped(sh("cat; echo e >&2; exit 3")...), 3, "input", "e\n"},
		{"bytes", startsService, piped("echo", "--", "", "$HOME%n\xff"), 0, "--  $HOME%n\xff\n", ""},
		{"no pipe", startsService, Job{Argv: sh("echo journal; exit 4")}, 4, "", ""},
		{"no program", startsService, Job{Argv: []string{"/no/program"}}, 1, "", "/no/program"},
		{"command killed", startsService, piped(sh("kill -INT $$")...), 255, "", ""},
		{"service killed", startsService, piped(sh("kill -KILL $PPID")...), 255, "", ""},
		{"signals", startsService, piped(sh("for s in HUP INT QUIT; do kill -$s $PPID; done")...), 0, "", ""},
		{"mixed stop", startsService, mixed, 7, "", ""},
		{"refused", "echo denied; exit 1", piped("true"), 1, "", "denied"},
		{"reexec", startsService + "exit 1", piped("cat"), 0, "input", ""},
		{"never connects", "", piped("true"), 1, "", "journalctl -u a.service"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			state := "exit 3"
			if strings.HasPrefix(c.systemdRun, startsService) {
				state = "exit 0"
			}
			for name, script := range map[string]string{"systemd-run": c.systemdRun, "systemctl": state} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			t.Setenv("RUNTIME_DIRECTORY", dir)
			c.job.Unit = "a.service"
			cmd := c.job.Command(t.Context(), nil)
			var stderr strings.Builder
			cmd.Stdin = strings.NewReader("input")
			cmd.Stderr = &stderr
			stdout, err := cmd.Output()
			hasOutput := string(stdout) == c.stdout && strings.Contains(stderr.String(), c.stderr)
			if cmd.ProcessState.ExitCode() != c.exit || !hasOutput {
				t.Errorf("got %v, %q, %q; want %d, %q, %q", err, stdout, &stderr, c.exit, c.stdout, c.stderr)
			}
			if left, _ := filepath.Glob(dir + "/*.sock"); len(left) > 0 {
				t.Errorf("%s is left", left)
			}
		})
	}
}

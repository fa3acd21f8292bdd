package units

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

const valuesProject = `name: values
services:
  migrate:
    image: busybox
    command: [sh, -c, 'echo "migrated $$0"', '${PW}']
  app:
    image: busybox
    stop_signal: SIGKILL
    deploy: {replicas: 2}
    depends_on: {migrate: {condition: service_completed_successfully}}
    entrypoint: ['${SHELL_OF_APP}', -c]
    command: ['echo "$$0" >/tmp/started; echo "got $$0"; test -n "$$ONCE" || exec sleep infinity', '${PW}']
    healthcheck: {test: [CMD, grep, -qxF, '${PW}', /tmp/started], interval: 1s}
    labels: {password: '${PW}'}
    x-cluster: {UpdateSettle: 0}
`

const valuesHooks = `services:
  hooked:
    image: busybox
    stop_signal: SIGKILL
    command: sleep infinity
    post_start: [{command: [sh, -c, 'echo "$$0 $$PW" >/tmp/hook', '${PW}'], environment: [PW]}]
    pre_stop: [{command: [echo, 'stops with ${PW}']}]
    volumes: ['share:/share']
    x-cluster: {UpdateSettle: 0}
volumes:
  share: {driver_opts: {type: tmpfs, device: tmpfs, o: 'size=${SIZE},x-password=secret'}}
`

// TestValuesInCommands checks that programs get the values of .env that their units have only placeholders for.
func TestValuesInCommands(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "values", Machines: 1})
	const first = `a $b "c" %i\n`
	const second = "second"
	variables := func(password string) string { return "SHELL_OF_APP=sh\nSIZE=1236k\nPW='" + password + "'\n" }
	dir := c.DirWith(map[string]string{"compose.yaml": valuesProject, "hooks.yaml": valuesHooks, ".env": variables(first)})
	setPassword := func(password string) {
		if err := os.WriteFile(filepath.Join(dir, ".env"), []byte(variables(password)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	has := func(unit, file, want string) {
		t.Helper()
		if got := c.Ctl("exec", unit, "cat", file); !strings.Contains(got, want) {
			t.Errorf("%s of %s has %q, want %q", file, unit, got, want)
		}
	}

	c.Ctl("apply", "--yes", dir)
	c.Says("m1", "values-migrate.service", "migrated "+first)
	has("values-app@1", "/tmp/started", first)
	has("values-app@2", "/tmp/started", first)
	out := c.In(dir, "compose", "run", "--rm", "--no-deps", "-T", "-e", "ONCE=1", "app")
	if !strings.Contains(out, "got "+first) {
		t.Errorf("compose run printed %q", out)
	}
	if kept, _ := c.On("m1", "grep", "-rlF", "--include=record", first, "/var/lib/nsrun"); kept != "" {
		t.Errorf("the value is in %s", kept)
	}

	setPassword(second)
	c.Ctl("apply", "--yes", dir)
	has("values-app@2", "/tmp/started", second)
	c.Ctl("rollback", "--set", "values", "1")
	has("values-app@2", "/tmp/started", first)
	setPassword("")
	if plan := c.Try("apply", "--dry-run", dir); !strings.Contains(plan.String(), "empties PW") {
		t.Errorf("the plan doesn't name the loss: %s", plan)
	}

	setPassword(first)
	c.Ctl("apply", "--yes", "--as", "copy", filepath.Join(dir, "hooks.yaml"))
	has("copy-hooked", "/tmp/hook", first+" "+first)
	has("copy-hooked", "/proc/mounts", "size=1236k")
	c.Ctl("stop", "copy-hooked")
	c.Says("m1", "copy-hooked.service", "stops with "+first)

	c.Pipe("m1", []byte(valuesProject), "mkdir /root/app; cat >/root/app/compose.yaml")
	c.Pipe("m1", []byte(variables(second)), "cat >/root/app/.env")
	c.Must("m1", "sh", "-ec", "cd /root; clusterd operator ci --role deployer --set till; "+
		"clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt apply --yes --as till ./app")
	has("till-app@1", "/tmp/started", second)
}

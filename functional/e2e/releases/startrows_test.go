package releases

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// startRow is one way to start a service, which is always NAME.service. Its starter is the unit that starts it.
type startRow struct {
	name string
	// starter is the starter's name after the row's; empty: there is none. A service there is a mainService.
	starter     string
	starterText string
	serviceText string // more lines for the service
	// event is a shell command that makes the starter act, on the machine of the units.
	event string
	// eventOnce says that the service has to keep running without further events, until it loses its machine.
	eventOnce bool
	// byHand is the verb that gives the service to the cluster, if apply would launch it.
	byHand   string
	launched bool // the operator starts the service, too
	compose  bool

	is startVersion
}

// startVersion is what the programs of a row are to report.
type startVersion struct {
	text, starter, program, secret int
	broken                         bool // the starter exits after two seconds
}

const (
	mainService = "-main.service"
	withMain    = "[X-Cluster]\nMachineOf=NAME-main.service\n"
	afterMain   = "[Unit]\nAfter=NAME-main.service\n"
)

// startRows has NAME for the name of each row. No program accepts a connection, so a socket that has had one
// starts its service again the moment that it stops. So does PathExists=.
func startRows() []*startRow {
	return []*startRow{
		{name: "cluster"},
		{name: "fenced", serviceText: "[X-Cluster]\nFencing=lease\n"},
		{name: "timer", starter: ".timer", starterText: "[Timer]\nOnActiveSec=1\nOnUnitInactiveSec=1\nAccuracySec=10ms\n",
			serviceText: "[Service]\nType=oneshot\nEnvironment=ONCE=yes\n"},
		{name: "socket", starter: ".socket", starterText: "[Socket]\nListenStream=8170\n",
			event: ": </dev/tcp/127.0.0.1/8170"},
		{name: "listener", starter: ".socket", starterText: "[Socket]\nListenStream=8171\n", launched: true},
		{name: "exists", starter: ".path", starterText: "[Path]\nPathExists=/etc\n"},
		{name: "changed", starter: ".path", starterText: "[Path]\nPathChanged=/run/changed\n",
			event: "echo >/run/changed", eventOnce: true},
		{name: "wants", starter: mainService, starterText: "[Unit]\nWants=NAME.service\n", serviceText: withMain},
		{name: "loaded", starter: mainService, starterText: "[Unit]\nWants=NAME.service\n", serviceText: withMain,
			byHand: "load"},
		{name: "wantedby", starter: mainService, byHand: "load",
			serviceText: withMain + afterMain + "BindsTo=NAME-main.service\n[Install]\nWantedBy=NAME-main.service\n"},
		{name: "requires", starter: mainService, starterText: "[Unit]\nRequires=NAME.service\nAfter=NAME.service\n",
			byHand: "submit"},
		{name: "bindsto", starter: mainService, serviceText: withMain + afterMain + "BindsTo=NAME-main.service\n"},
		{name: "partof", starter: mainService, serviceText: withMain + afterMain + "PartOf=NAME-main.service\n"},
		{name: "compose", starter: mainService, compose: true},
	}
}

func (r *startRow) service() string {
	if r.compose {
		return r.name + "-app.service"
	}
	return r.name + ".service"
}

func (r *startRow) starterName() string { return r.name + cmp.Or(r.starter, ".service") }

func (r *startRow) hasMain() bool { return r.starter == mainService }

func (r *startRow) secret() string { return r.name + "-token" }

// reports are the lines that the row's programs are to print, sorted.
func (r *startRow) reports() []string {
	sockets := 0
	if r.starter == ".socket" {
		sockets = 1
	}
	const format = "%s: text %d, program %d, secret %d, sockets %d"
	lines := []string{fmt.Sprintf(format, r.name, r.is.text, r.is.program, r.is.secret, sockets)}
	if r.hasMain() {
		lines = append(lines, fmt.Sprintf("%s: the starter has text %d", r.name, r.is.starter))
	}
	return lines
}

// reportingProgram reads its secret only at its start, as most programs do.
const reportingProgram = `#!/bin/sh
secret=$(cat "$CREDENTIALS_DIRECTORY/NAME-token")
while echo "report NAME: text $TEXT, program %d, secret $secret, sockets ${LISTEN_FDS:-0}"; [ -z "$ONCE" ]; do
	sleep 1
done
`

const reportingProject = `name: NAME
x-base: &base {stop_signal: SIGKILL, x-cluster: {UpdateSettle: 4s}}
services:
  main:
    <<: *base
    image: busybox
    command: [sh, -c, '%s']
    restart: always
    healthcheck: {test: "true", interval: 2s}
  app:
    <<: *base
    image: starts:latest
    command:
      - sh
      - -c
      - 's=$$(cat /run/secrets/token);
        while echo "report NAME: text %d, program $$(cat /which), secret $$s, sockets 0"; do sleep 1; done'
    secrets: [token]
    depends_on: {main: {condition: service_healthy}}
secrets:
  token: {external: true, name: NAME-token}
`

func (r *startRow) files() map[string]string {
	main := fmt.Sprintf(`while echo "report NAME: the starter has text %d"; do sleep 1; done`, r.is.starter)
	if r.is.broken {
		main = "sleep 2; exit 1"
	}
	if r.compose {
		return map[string]string{"compose.yaml": fmt.Sprintf(reportingProject, main, r.is.text)}
	}
	const service = "[Service]\nExecStart=./program\nEnvironment=TEXT=%d\nLoadCredential=NAME-token\n" +
		"[X-Cluster]\nUpdateSettle=1\n[Unit]\nStartLimitIntervalSec=0\n"
	files := map[string]string{
		"program":   fmt.Sprintf(reportingProgram, r.is.program),
		r.service(): fmt.Sprintf(service, r.is.text) + r.serviceText,
	}
	switch {
	case r.hasMain():
		const format = "[Service]\nExecStart=sh -c '%s'\nRestart=on-abort\n[X-Cluster]\nUpdateSettle=4\n"
		files[r.starterName()] = fmt.Sprintf(format, main) + r.starterText
	case r.starter != "":
		const format = "[X-Cluster]\nUpdateSettle=1\n%sTriggerLimitBurst=%d\n"
		files[r.starterName()] = fmt.Sprintf(format, r.starterText, 1000+r.is.starter)
		if r.starter == ".timer" {
			files[r.starterName()] = fmt.Sprintf("%sRandomizedDelaySec=%dms\n", r.starterText, r.is.starter)
		}
	}
	return files
}

// write puts the row's present version into its directory below root, and returns that.
func (r *startRow) write(root string) (string, error) {
	dir := filepath.Join(root, r.name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	for name, text := range r.files() {
		mode := os.FileMode(0o644)
		if name == "program" {
			mode = 0o755
		}
		text = strings.ReplaceAll(text, "NAME", r.name)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), mode); err != nil {
			return "", err
		}
	}
	return dir, nil
}

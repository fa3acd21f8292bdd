package convert

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/container"
)

func TestSwarmsDefaults(t *testing.T) {
	const placed = "  db: {image: a, deploy: {restart_policy: {condition: none}, placement: {constraints: [node.labels.a == b]}}}\n"
	for _, tt := range []struct{ name, text, want string }{
		{"a key of Swarm in any service", placed, "Restart=always | as in Swarm, since the file has deploy.placement"},
		{"a global service", "    deploy: {mode: global}", "Restart=always | !MayExit"},
		{"an overlay network", "  db: {image: a, restart: on-failure}\nnetworks: {default: {driver: overlay}}", "Restart=always"},
		{"keys that compose has too", "    deploy: {replicas: 2, resources: {limits: {cpus: '1'}}}", "!Restart= | !Swarm"},
		{"restart elsewhere", placed + "  c: {image: a, restart: on-failure}", "!Restart=always"},
		{"restart beside a policy", placed + "  c: {image: a, restart: on-failure, deploy: {restart_policy: {condition: on-failure}}}", "!Restart=always"},
		{"restart against a policy", "    restart: always\n    deploy: {restart_policy: {condition: none}}", "!Restart= | services.web: 'restart' (always) | !services.web: services.web"},
		{"a condition, which Swarm refuses", "    depends_on: {db: {condition: service_healthy}}\n" + placed, "!Restart="},
		{"a job", "    deploy: {mode: replicated-job}\n" + placed, "!Restart="},
	} {
		checkOutcome(t, tt.name, converted(t, web+tt.text), tt.want)
	}
}

func TestSwarmsTemplates(t *testing.T) {
	for text, want := range map[string]string{
		"hostname: 'a{{ .Task.Slot }}'":                                 "HostName=a1\n",
		"hostname: '{{.Node.Hostname}}'":                                "HostName=%H\n",
		"hostname: 'a{{.Task.Slot}}'; scale: 2":                         "HostName=a%i\n",
		"environment: ['A={{.Task.Slot}}']; scale: 2; volumes: [vv:/a]": "=A=1\n | =A=2\n",
		"environment: ['A={{.Task.Slot}}']; deploy: {mode: global}":     "=A=%m\n",
		"environment: ['A={{.Service.Name}}-5%']":                       "=A=shop_web-5%%\n",
		"environment: ['A={{.Task.ID}}']":                               "environment.A: {{.Task.ID}} is not filled in",
		"environment: ['A={{.Title}}']":                                 "A={{.Title}} | !filled in",
		"environment: ['A=${PW}{{.Task.Slot}}']":                        "its template is not filled in | !hunter2",
	} {
		checkOutcome(t, text, converted(t, webWith(text)), want)
	}
}

// webWith returns a file whose service has the keys, which are separated by "; ".
func webWith(keys string) string {
	return web + "    " + strings.ReplaceAll(keys, "; ", "\n    ") + "\nvolumes: {vv: {}}\n"
}

func TestInputAndUnsetVariables(t *testing.T) {
	for text, want := range map[string]string{
		"init: true":                            "!Annotation | !Reserve",
		"stdin_open: true":                      "stdin=open | !TERM | !no effect",
		"tty: true":                             "stdin=open | TERM=xterm | is not a terminal",
		"tty: true; environment: [TERM=vt100]":  "!xterm",
		"environment: [UNSET_B, UNSET_A, PW]":   "unsetenv=UNSET_A,UNSET_B\n",
		"environment: ['PATH,UNSET_A', EMPTY=]": "!unsetenv",
	} {
		checkOutcome(t, text, converted(t, webWith(text)), want)
	}
}

func TestOnlyReservationsAreReserved(t *testing.T) {
	for text, want := range map[string][3]uint64{
		"cpus: 2":                             {},
		"cpu_quota: 50000":                    {},
		"pids_limit: 100":                     {},
		"mem_limit: 1g; memswap_limit: 2g":    {},
		"mem_limit: 1g; mem_reservation: 16m": {16 << 20},
		"deploy: {resources: {limits: {cpus: '2', memory: 1g}, reservations: {cpus: '0.5'}}}": {0, 500},
	} {
		units := converted(t, webWith(text)).Units
		loaded, err := container.Load("shop-web.service", units[len(units)-1].Text)
		if err != nil {
			t.Fatal(err)
		}
		r, err := loaded.File.Resources("shop-web.service")
		if got := [3]uint64{r.Memory.Amount, r.CPU.Amount, r.Tasks.Amount}; err != nil || got != want || r.Memory.Ceiling+r.CPU.Ceiling+r.Tasks.Ceiling == 0 {
			t.Errorf("%s: needs %#v, %v; want %v below a ceiling", text, r, err, want)
		}
	}
}

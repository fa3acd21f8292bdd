package tcpports

import (
	"cmp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

func TestJudge(t *testing.T) {
	port := []uint16{5432}
	anywhere := Unit{Name: "db.service", Own: []unit.Port{unit.TCPPort(5432)}}
	elsewhere := anywhere
	elsewhere.machineID = "m3"
	for name, tt := range map[string]struct {
		Facts
		answer ingress.MachinePorts
		want   string
	}{
		"a free port":                     {},
		"a unit that may come":            {Facts: Facts{Units: []Unit{anywhere}}, want: "refused: db.service needs"},
		"a unit that stays away":          {Facts: Facts{Units: []Unit{elsewhere}}},
		"a program":                       {answer: ingress.MachinePorts{Taken: port}, want: "refused: a program listens"},
		"a unit that gives the port up":   {Facts{Freed: []Unit{anywhere}}, ingress.MachinePorts{Taken: port}, ""},
		"it does so on another machine":   {Facts{Freed: []Unit{elsewhere}}, ingress.MachinePorts{Taken: port}, "refused: a program"},
		"an sshd that does not run now":   {answer: ingress.MachinePorts{Login: port}, want: "refused: administrators"},
		"sshd, beside a floating address": {Facts{HasFloating: true}, ingress.MachinePorts{Taken: port, Login: port}, "admin"},
	} {
		tt.Machines = []Machine{{ID: "1", Hostname: "m1", Ports: tt.answer}}
		refusal, got := tt.Judge(Route{5432, "db.service"}, func(name unit.Name) string { return string(name) })
		if refusal != "" {
			got = "refused: " + refusal
		}
		if !strings.HasPrefix(got, cmp.Or(tt.want, "a firewall")) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

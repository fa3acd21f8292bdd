package convert

import (
	"strings"
	"testing"
)

func TestScheduledJobs(t *testing.T) {
	const daily = "x-cluster: {OnCalendar: daily}\n    "
	for _, test := range []struct{ name, keys, service, timer, failure string }{
		{"a time", daily, "Type=oneshot|!OnCalendar|!MayExit", "OnCalendar=daily|Persistent=yes|Description=web of shop|!X-Cluster", ""},
		{"several", "x-cluster: {on_calendar: ['03:00', 'Sat 12:00 Europe/Berlin']}", "oneshot", "OnCalendar=03:00\nOnCalendar=Sat 12:00 Europe/Berlin", ""},
		{"none", "x-cluster: {OnCalendar: }", "!oneshot|!OnCalendar", "!Timer", ""},
		{"it is not repeated after a success", daily + "restart: always", "Restart=on-failure", "!Restart", ""},
		{"with a volume", daily + "volumes: ['store:/a']\nvolumes: {store: {x-cluster: {Copies: 2}}}", "Copies=2|!OnCalendar", "daily|!Copies", ""},
		{"on some machines", daily + "deploy: {mode: global, placement: {constraints: [node.labels.a == b]}}", "Global=yes", "Global=yes|MachineMetadata=a=b", ""},
		{"turned off", daily + "scale: 0", "Start=no", "Start=no", ""},
		{"replicas", daily + "scale: 2", "", "", "has no replicas"},
		{"cron", "x-cluster: {OnCalendar: '0 3 * * *'}", "", "", "cron's syntax"},
		{"in a volume", "volumes: ['store:/a']\nvolumes: {store: {x-cluster: {OnCalendar: daily}}}", "", "", "not for a volume"},
		{"awaited", daily + "\n  b: {image: b, depends_on: {web: {condition: service_completed_successfully}}}", "", "", "nothing can wait for it"},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := converted(t, web+"    "+test.keys)
			if got := strings.Join(p.Errors, "\n"); !strings.Contains(got, test.failure) || test.failure == "" && got != "" {
				t.Fatalf("the errors are %q, want %q", got, test.failure)
			}
			texts := map[string]string{}
			for _, u := range p.Units {
				texts[u.File] = string(u.Text)
			}
			checkParts(t, texts["shop-web.container"], test.service)
			checkParts(t, texts["shop-web.timer"], test.timer)
		})
	}
}

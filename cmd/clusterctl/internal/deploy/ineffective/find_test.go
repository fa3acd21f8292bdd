package ineffective

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

func TestFind(t *testing.T) {
	known := Known{HasCluster: true, Keys: []string{"hostname", "rack"}}
	known.Units = []unit.Name{"app.service", "web@.service", "database.service", "db1.service"}
	for _, row := range []struct{ section, line, want string }{
		{"Unit", "After=databse.service", "app.service:2: After=databse.service names no known unit; did you mean database.service?"},
		{"Unit", "Conflicts=databse.service", "did you mean database.service?"},
		{"Unit", "After=netwrok.target", "did you mean network.target?"},
		{"Unit", "After=web@.service", "means web@app.service"},
		{"Unit", "After=database.service db2.service sshd.service network.target web@1.service", ""},
		{"X-Cluster", "After=databse", "app.service:2: After=databse.service"},
		{"X-Cluster", "Conflicts=wbe@*.service", "did you mean web@*.service?"},
		{"X-Cluster", "Conflicts=web@*.servce", "did you mean web@*.service?"},
		{"X-Fleet", "Conflicts=cache", "app.service:2: Conflicts=cache.service matches no unit"},
		{"X-Cluster", "Conflicts=web@[1-3].service db* web* app*", ""},
		{"X-Cluster", "Spread=rakc", "no machine has the metadata key rakc; did you mean rack?"},
		{"X-Cluster", "Prefer=gpu=yes", "machine set MACHINE gpu=VALUE"},
		{"X-Cluster", "Spread=rack", ""},
		{"Service", "ExecStart=/bin/app > /tmp/log", "so > is passed"},
		{"Service", "ExecStartPre=-/bin/app 2>&1", "so 2>&1 is passed"},
		{"Service", "ExecStart=/bin/app >>/tmp/log", "so >>/tmp/log is passed"},
		{"Container", "Exec=migrate && serve", "so && is passed"},
		{"Service", `ExecStart=/bin/sh -c "app > /tmp/log | cat"`, ""},
		{"Service", `ExecStart=/bin/expr 1 '>' 2`, ""},
		{"Service", `ExecStart=/bin/echo <b> a>b </b>`, ""},
		{"Service", "ExecStart=|app > /tmp/log", ""},
	} {
		text := "[" + row.section + "]\n" + row.line + "\n"
		got := strings.Join(Find(deploy.NewFile("app.service", "app.service", []byte(text)), known), "\n")
		if !strings.Contains(got, row.want) || row.want == "" && got != "" {
			t.Errorf("%s: the warnings are %q, want %q", row.line, got, row.want)
		}
	}
}

package unit_test

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

// TestWhatAMachineMakesOfIt: a unit restarts for another text, but not for what only
// the engine reads.
func TestWhatAMachineMakesOfIt(t *testing.T) {
	const web = "[Service]\nExecStart=/bin/web \\\n  --port 80\n"
	for _, tt := range []struct {
		name, a, b string
		same       bool
	}{
		{"another wish", web + "[X-Cluster]\nMinAvailable=1\n", web + "[X-Cluster]\nMinAvailable=2\n# why\nPrefer=disk=ssd\n", true},
		{"the first wishes", web, "[X-Fleet]\nConflicts=db.service\n\n" + web + "\n[X-Cluster]\nMinAvailable=2\n", true},
		{"a value that looks like a section", web + "ExecReload=/bin/a \\\n[X-Cluster]\n", web + "ExecReload=/bin/a \\\n[X-Cluster] -v\n", false},
		{"a section after a backslash that a space follows", "[X-Cluster]\nPrefer=a=b\\ \n" + web, "[X-Cluster]\nPrefer=a=b\\ \n" + web + "Nice=1\n", false},
		{"a section after a backslash that another escapes", "[X-Cluster]\nPrefer=a=b\\\\\n" + web, "[X-Cluster]\nPrefer=a=b\\\\\n" + web + "Nice=1\n", false},
		{"a timer that is each machine's own", "[Timer]\nOnCalendar=daily\n", "[Timer]\nOnCalendar=daily\n[X-Cluster]\nGlobal=yes\n", false},
		{"an overlay network's own keys", "[Network]\nDriver=overlay\n", "# shop\n[Unit]\nDescription=Shop\n[Network]\nDriver=overlay\nInternal=yes\n", true},
		{"an overlay network's command", "[Network]\nDriver=overlay\n", "[Network]\nDriver=overlay\n[Service]\nExecStartPost=/bin/a\n", false},
		{"another driver", "[Network]\nDriver=overlay\n", "[Network]\n", false},
		{"the first route", web, web + "[X-Fleet]\nRoute=a.example\n", false},
		{"other routes", web + "[X-Cluster]\nRoute=a.example\n", web + "[X-Fleet]\nRoute=b.example\nRoute=c.example\n", true},
		{"a route that is taken back", web, web + "[X-Cluster]\nRoute=a.example\nRoute=\n", true},
		{"a disposable path", web, web + "[X-Cluster]\nData=fresh /srv/a\n", false},
		{"a shared path", web, web + "[X-Cluster]\nData=shared /srv/a\n", true},
		{"another port", web, "[Service]\nExecStart=/bin/web \\\n  --port 81\n", false},
		{"what binds it to the machine's lease", web, web + "[X-Cluster]\nFencing=lease\n", false},
		{"a section after the wishes", web + "[X-Cluster]\nPriority=1\n[Install]\nAlias=a.service\n", web + "[X-Cluster]\nPriority=1\n[Install]\nAlias=b.service\n", false},
	} {
		a, err := unit.Parse("web.service", []byte(tt.a))
		if err != nil {
			t.Fatal(err)
		}
		b, err := unit.Parse("web.service", []byte(tt.b))
		if err != nil {
			t.Fatal(err)
		}
		if a.SameOnMachine(b) != tt.same || b.SameOnMachine(a) != tt.same {
			t.Errorf("%s: want the same: %v", tt.name, tt.same)
		}
	}
}

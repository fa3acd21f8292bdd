package catalog

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/service"
)

func TestDeclarationsAreComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, s := range All() {
		if seen[s.Name] {
			t.Errorf("%s is listed twice", s.Name)
		}
		seen[s.Name] = true
		if hosted := strings.Contains(s.Unit, "ExecStart="+service.RunCommand+"\n"); hosted != (s.Run != nil) {
			t.Errorf("%s: Run and ExecStart=%s go together", s.Name, service.RunCommand)
		}
		if s.Run != nil && (strings.Contains(s.Unit+s.TriggerUnit, "@FILE@") || strings.Contains(s.Unit+s.TriggerUnit, "@RUNDIR@")) {
			t.Errorf("%s: clusterd fills in only @PROGRAM@", s.Name)
		}
		if !s.Shipped() {
			if (s.Trigger == service.Always) != (s.TriggerUnit == "") {
				t.Errorf("%s: Trigger and TriggerUnit go together", s.Name)
			}
			continue
		}
		for _, name := range []string{s.ServiceName(), s.TriggerName()} {
			if _, err := os.Stat("../../" + name); err != nil {
				t.Errorf("%s is shipped: %v", s.Name, err)
			}
		}
	}
}

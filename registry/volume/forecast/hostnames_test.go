package forecast

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestThePlanWarnsOfARenameAfterADestroy(t *testing.T) {
	for former, want := range map[unit.Name]string{
		"old.service":           "!db.service takes pgdata over from old.service, with another host name",
		"db.service":            "",
		"pgdata-volume.service": "",
	} {
		c := Change{After: units(t, db), Stored: map[string]Stored{"pgdata": {Users: []unit.Name{former}}}}
		if got := said(c); got != want {
			t.Errorf("after %s: got %q, want %q", former, got, want)
		}
	}
}

package unitfile

import (
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/unit/confine"
)

func TestRefusalsOfComposeFilesNameNoUnitKeys(t *testing.T) {
	ofUnits := regexp.MustCompile(`[A-Z]\w+=|\[[A-Z]|unit file|\.network file`)
	for _, lines := range []string{
		"UserNS=", "UserNS=host", "Volume=/srv:/srv", "AddDevice=/dev/dri", "Network=host", "Network=a.network:ip=192.0.2.1",
		"PodmanArgs=--ipc=host", "SeccompProfile=unconfined", "[Unit]\nRequiresMountsFor=/srv", "[X-Cluster]\nHostPath=/srv",
	} {
		refused := confine.Check("web.service", []byte("[Container]\nImage=busybox\nUserNS=auto\n"+lines+"\n"), nil).Refused
		if len(refused) == 0 {
			t.Errorf("%s is not refused", lines)
		}
		for _, e := range refused {
			if got := inComposeTerms(e.What + "; " + e.Fix); ofUnits.MatchString(got) {
				t.Errorf("%s: %s", lines, got)
			}
		}
	}
}

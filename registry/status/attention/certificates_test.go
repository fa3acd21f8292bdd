package attention

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

func TestMachineWhoseCertificateEnds(t *testing.T) {
	const day = 24 * time.Hour
	seen := map[monitorcalls.AcknowledgementID]bool{}
	for _, tt := range []struct {
		state, why, worker string
		left               time.Duration
		has, lacks         string
	}{
		{api.StateDead, "", "", 31 * day, "machine remove m2", "token"},
		{api.StateDead, "", "", 29 * day, "before its certificate expires", "join"},
		{api.StateDead, "", "", -day, "clusterctl token create, then on m2: clusterd join TOKEN", "remove"},
		{api.StateAway, "", "yes", -day, "token create --worker", "drain"},
		{api.StateAlive, "its certificate expires", "", day, "journalctl -u clusterd", "token"},
	} {
		end := expiry.Machine{Expires: time.Now().Add(tt.left)}
		facts := map[string]string{expiry.Fact: end.Fact(), registry.FactWorker: tt.worker}
		p, _ := OfMachine(api.Machine{ID: "b", Hostname: "m2", State: tt.state, Why: tt.why, Facts: facts})
		if !strings.Contains(p.Next, tt.has) || strings.Contains(p.Next, tt.lacks) {
			t.Errorf("%s with %v left: %s; next: %s", tt.state, tt.left, p.What, p.Next)
		}
		id := p.Marked(monitorcalls.Acknowledgements{}).ID
		if seen[id] {
			t.Errorf("%s with %v left: an earlier acknowledgement would hide it", tt.state, tt.left)
		}
		seen[id] = true
	}
}

package machinecmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestDoctorNamesAMachineThatItCantCall(t *testing.T) {
	closed := []api.PathFault{{What: "it accepts no incoming connections", Fix: "open 7421/tcp\x1b[2J"}}
	timeout := errors.New("timeout")
	for _, row := range []struct {
		name, state string
		faults      []api.PathFault
		cause       error
		want, not   string
	}{
		{"gossip passes the NAT", api.StateAlive, closed, timeout, "bad it accepts no incoming connections open 7421/tcp", "\x1b"},
		{"gossip doesn't", api.StateSuspect, closed, nil, "bad it accepts no incoming connections", "remove"},
		{"it has not measured yet", api.StateSuspect, nil, nil, "doctor --here", "firewall"},
		{"it is only slow", api.StateAlive, nil, timeout, "doubt can't be checked: timeout", "bad"},
		{"it is off", api.StateDead, nil, nil, "machine remove m3", "incoming"},
	} {
		got := fmt.Sprint(ofUnreached(api.Machine{Hostname: "m3", State: row.state, PathFaults: row.faults}, row.cause))
		if !strings.Contains(got, row.want) || strings.Contains(got, row.not) {
			t.Errorf("%s: got %q", row.name, got)
		}
	}
}

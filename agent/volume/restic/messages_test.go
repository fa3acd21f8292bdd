package restic

import (
	"fmt"
	"testing"
)

func TestWhichRetriesEndARun(t *testing.T) {
	for _, row := range []struct {
		request, reason string
		times           int
		ends            bool
	}{
		{"Save(<data/1a>)", "client.PutObject: Access Denied.", 1, true},
		{"Load(<data/1a>, 0, 0)", "The provided token has expired.", 1, true},
		{"Remove(<lock/1a>)", "client.RemoveObject: Access Denied.", 9, false},
		{"Save(<data/1a>)", "connection refused", 9, false},
		{"Stat(<config/>)", "connection refused", openingsMax - 1, false},
		{"Stat(<config/>)", "connection refused", openingsMax, true},
	} {
		ended := false
		m := messages{giveUp: func(retry) { ended = true }}
		for range row.times {
			fmt.Fprintf(&m, "%s returned error, retrying after 1.5s: %s\n", row.request, row.reason)
		}
		if ended != row.ends || m.last.reason != row.reason {
			t.Errorf("%+v: ended: %t, with %q", row, ended, m.last.reason)
		}
		fmt.Fprintf(&m, "%s operation successful after 1 retries\n", row.request)
		if m.last.reason != "" {
			t.Errorf("%+v: the error outlasts a success", row)
		}
	}
}

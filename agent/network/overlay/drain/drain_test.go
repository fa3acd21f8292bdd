package drain

import (
	"fmt"
	"testing"
)

func TestCalls(t *testing.T) {
	socket := func(port int, state string, queued int) string {
		return fmt.Sprintf("   0: 0300300A:%04X 0201300A:D431 %s 00000000:%08X 00:00000000 00000000     0        0 1\n", port, state, queued)
	}
	const header = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
	const timeWait = "06"
	server := header + socket(80, listening, 0)
	for _, row := range []struct {
		name, table  string
		open, unread bool
	}{
		{"the process has ended", "", false, false},
		{"nobody calls", server + socket(80, timeWait, 0), false, false},
		{"its own connection to a database doesn't count", server + socket(40000, established, 9), false, false},
		{"a pool's connection is idle", server + socket(80, established, 0), true, false},
		{"a request is not read", server + socket(80, established, 77), true, true},
		{"a connection is not accepted", header + socket(80, listening, 1) + socket(80, established, 0), true, true},
		{"a handshake is under way", server + socket(80, synReceived, 0), false, true},
	} {
		if open, unread := calls(row.table); open != row.open || unread != row.unread {
			t.Errorf("%s: open %v, unread %v; want %v, %v", row.name, open, unread, row.open, row.unread)
		}
	}
}

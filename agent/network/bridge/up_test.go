package bridge

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

// A start that reads the records once must end with those that the next reader finds.
func TestLockedRecordsFollowAStart(t *testing.T) {
	const endedPID = 2
	m := newHost(t, "m1")
	m.do(func() (err error) {
		m.dir, err = network.Open(t.TempDir())
		return err
	})
	alive := func(pid int, _ uint64) bool { return pid != endedPID }
	describe := func(all []network.Record) (text string) {
		for _, r := range all {
			text += fmt.Sprintf("%s pending=%t; ", r.ID, r.Pending)
		}
		return text
	}
	start := func(id string, pid int) (kept string) {
		m.do(func() error {
			l, err := lockRecords(m.dir, alive)
			if err != nil {
				return err
			}
			defer l.release()
			r, _, err := l.claim(network.Config{}, Request{ID: id, Name: id, PID: pid})
			if err == nil {
				_, err = l.admit(r)
			}
			kept = describe(l.live)
			return err
		})
		return kept
	}
	start("a", 1)
	start("c", 1)
	start("d", endedPID)
	kept := start("b", 1)
	stored, err := m.dir.Records()
	must(t, err)
	const want = "a pending=false; b pending=false; c pending=false; "
	if kept != want || describe(stored) != want {
		t.Errorf("in memory: %s\nstored: %s\nwant: %s", kept, describe(stored), want)
	}
}

package engine

import (
	"testing"
	"time"
)

func TestRebootWaitsForAMemberThatIsDown(t *testing.T) {
	w := newWorld(t, `machine m1 current
		machine m2 current
		machine m3 current
		unit a.service launched Quorum=kv
		unit b.service launched Quorum=kv
		unit c.service loaded Quorum=kv`)
	x := w.index(nil)
	now := start
	for _, step := range []struct {
		given   string
		seconds int
		want    string
	}{
		{"", 20, ""},
		{"reboot m1 waiting", 20, "leaving"},
		{"unit c.service launched g2 Quorum=kv", 5, "leaving"}, // it has not settled yet
		{"", 10, "down"},
	} {
		w.say(step.given)
		for range step.seconds {
			now = now.Add(time.Second)
			w.feed(x, now)
			w.carryOut(x.decided(now))
			machinesWork(w)
		}
		if got := w.phaseOfReboot("m1"); got != step.want {
			t.Fatalf("after %v, the reboot is in phase %q, want %q; %s", now.Sub(start), got, step.want, w.places())
		}
	}
}

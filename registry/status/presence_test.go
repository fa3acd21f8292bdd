package status

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestJudge(t *testing.T) {
	timeouts := Timeouts{Grace: 30 * time.Second, Settle: 2 * time.Second, AwayLimit: 15 * time.Minute, Silence: 5500 * time.Millisecond}
	start := time.Unix(1_700_000_000, 0)
	left := &registry.Away{SinceUnixMs: start.UnixMilli()}
	slow := &registry.Away{SinceUnixMs: start.Add(-time.Hour).UnixMilli()}
	for _, test := range []struct {
		name     string
		presence Presence
		after    time.Duration
		want     Cause
		until    time.Duration // 0: until something changes
	}{
		{"a machine that keeps its lease is there", Presence{Living: true}, time.Hour, Present, 0},
		{"one that just left keeps its lease a little longer", Presence{Living: true, Away: left}, 0, Leaving, 0},
		{"a silent one is waited for", Presence{Missing: start}, 29 * time.Second, Silent, 30 * time.Second},
		{"and is dead then", Presence{Missing: start}, 30 * time.Second, Dead, 0},
		{"gossip that agrees makes it quicker", Presence{Missing: start, GivenUp: true}, time.Second, Silent, 2 * time.Second},
		{"but not at once", Presence{Missing: start, GivenUp: true}, 2 * time.Second, Dead, 0},
		{"its silence counts from when gossip lost it", Presence{Missing: start, GivenUp: true, Unheard: start.Add(-4500 * time.Millisecond)}, 0, Silent, time.Second},
		{"so a lease that an election extended is nearly the whole wait", Presence{Missing: start, GivenUp: true, Unheard: start.Add(-8 * time.Second)}, 0, Silent, together},
		{"gossip that is late delays nothing", Presence{Missing: start, GivenUp: true, Unheard: start}, 0, Silent, 2 * time.Second},
		{"gossip that has long been blocked hastens nothing", Presence{Missing: start, GivenUp: true, Unheard: start.Add(-time.Minute)}, 0, Silent, 2 * time.Second},
		{"nor does it move a machine with a lease", Presence{Living: true, GivenUp: true, Unheard: start.Add(-8 * time.Second)}, 0, Present, 0},
		{"one whose clusterd was stopped is waited for much longer", Presence{Missing: start, Away: left}, 14 * time.Minute, Away, 15 * time.Minute},
		{"not for ever", Presence{Missing: start, Away: left}, 15 * time.Minute, AwayTooLong, 0},
		{"its own clock doesn't count where the mark was seen to come", Presence{Missing: start, Away: slow, AwayKnown: start}, time.Minute, Away, 15 * time.Minute},
		{"it counts where there is no other", Presence{Missing: start, Away: slow}, time.Minute, AwayTooLong, 0},
		{"a drained one isn't waited for", Presence{Missing: start, Away: left, Drained: true}, 0, AwayDrained, 15 * time.Minute},
		{"nor one that is shut down", Presence{Missing: start, Away: &registry.Away{Shutdown: true}}, 0, ShutDown, 0},
		{"nor one that an operator gave up", Presence{Missing: start, Away: &registry.Away{ConfirmedBy: "ada"}}, 0, Confirmed, 0},
	} {
		v := timeouts.Judge(test.presence, start.Add(test.after))
		var until time.Time
		if test.until > 0 {
			until = start.Add(test.until)
		}
		if v.Cause != test.want || !v.Until.Equal(until) || v.Lost() != (test.want >= AwayDrained) {
			t.Errorf("%s: got cause %d until %v, want %d until %v", test.name, v.Cause, v.Until, test.want, until)
		}
	}
}

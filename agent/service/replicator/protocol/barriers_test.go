package protocol

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// The primary has written since snapshot 9, and c has the next snapshot. The rows describe b.
func TestBarrier(t *testing.T) {
	behind := snapshot(3, 9)
	failing := Progress{Has: behind, Fails: true}
	silent := Progress{Has: behind, SilentFor: silentTimeout, BusyFor: silentTimeout} // its round has yet to fail
	for name, tt := range map[string]struct {
		b              Progress
		waited         time.Duration
		missedBefore   []string
		passes, misses bool
	}{
		"it has the writes":           {b: Progress{Has: snapshot(3, 10)}, passes: true},
		"it takes increments":         {b: Progress{Has: behind}, waited: time.Hour},
		"it has just failed":          {b: failing, waited: 29 * time.Second},
		"it keeps failing":            {b: failing, waited: 30 * time.Second, passes: true, misses: true},
		"its first copy takes long":   {waited: 30 * time.Second, passes: true, misses: true},
		"it can't be promoted anyway": {b: failing, missedBefore: []string{"b"}, passes: true, misses: true},
		"it has just gone silent":     {b: silent, waited: 29 * time.Second},
		"it stays silent":             {b: silent, waited: 30 * time.Second, passes: true, misses: true},
		"it has died in a round":      {b: silent, missedBefore: []string{"b"}, passes: true, misses: true},
	} {
		t.Run(name, func(t *testing.T) {
			o := order(func(o *registry.Dataset) { o.BarrierAsked = 1 })
			o.MissedBarrier = tt.missedBefore
			var b Barriers
			b.Follow(o, true)
			if !b.IsDue(o) {
				t.Fatal("no barrier is due")
			}
			b.Begin(o, behind, false, start)
			b.Pass(o, map[string]Progress{"b": tt.b, "c": {Has: snapshot(3, 10)}}, start.Add(tt.waited))
			passes := b.Passed() == 1
			if passes != tt.passes || b.HasMissed(tt.b) != tt.misses || b.IsDue(o) {
				t.Errorf("passed: %t, missed: %t, due again: %t", passes, b.HasMissed(tt.b), b.IsDue(o))
			}
			o.Term = term(5)
			b.Follow(o, true)
			if !b.IsDue(o) {
				t.Error("the barrier of an earlier term counts")
			}
		})
	}
}

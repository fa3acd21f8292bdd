package agent

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// What a timer does over and over is written a few times in calmFor, and then only once
// that is over. So a timer each second costs little, and a night's run is known at once,
// in case its machine dies.
const (
	calmFor    = time.Minute
	calmWrites = 6
)

// writes are how often a unit that goes by itself was written since a moment.
type writes struct {
	since time.Time
	n     int
}

func (w writes) add(now time.Time) writes {
	if now.Sub(w.since) >= calmFor {
		return writes{now, 1}
	}
	return writes{w.since, w.n + 1}
}

// goesByItself says that a unit's state changes without anybody waiting for that: it is a
// timer, or others start it.
func (m *managed) goesByItself(u unit.Name) bool {
	return u.Type() == "timer" || m.want != nil && m.want.Target == registry.Target_LOADED
}

// keepCalm says whether a unit goes by itself.
func (r *reporter) keepCalm(u unit.Name, calm bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.calm[u]; !calm {
		delete(r.calm, u)
	} else if !ok {
		r.calm[u] = writes{}
	}
}

// holdBack says that a unit only did what it always does since it was last written, and
// that this was often enough for now.
func (r *reporter) holdBack(u unit.Name, written, now []byte) bool {
	w := r.calm[u]
	rest := calmFor - time.Since(w.since)
	if w.n < calmWrites || r.leaving || rest <= 0 || !bytes.Equal(settledState(written), settledState(now)) || endsRareRun(written, now) {
		return false
	}
	if !r.later {
		r.later = true
		time.AfterFunc(rest, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.later = false
			signal(r.wake)
		})
	}
	return true
}

// endsRareRun says that a report has the end of a timer's run, and the next is not soon. Were
// that held back and the machine lost, the run would be repeated. A timer that elapses more
// often has one due anyway by the time it is elsewhere.
func endsRareRun(written, now []byte) bool {
	was, unread := registry.Decode[registry.Observed](registry.Record{Value: written})
	o, err := registry.Decode[registry.Observed](registry.Record{Value: now})
	if unread != nil || err != nil || o.Timer == nil || o.Timer.Unfinished() {
		return false
	}
	news := was.Timer.Unfinished() || was.Timer.GetTriggeredUnixUs() != o.Timer.TriggeredUnixUs
	soon := o.NextTriggerUnixUs != 0 && o.NextTriggerUnixUs-o.Timer.TriggeredUnixUs < (calmFor/calmWrites).Microseconds()
	return news && !soon
}

// settledState is an observation without what each run of a unit changes.
func settledState(value []byte) []byte {
	o, err := registry.Decode[registry.Observed](registry.Record{Value: value})
	if err != nil {
		return value
	}
	o.SinceUnixUs, o.MainStartUnixUs, o.MainPid, o.LastTriggerUnixUs, o.NextTriggerUnixUs = 0, 0, 0, 0, 0
	o.Timer = nil
	if slices.Contains([]string{"waiting", "running"}, o.Sub) {
		o.Sub = ""
	}
	settled, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	if err != nil {
		return value
	}
	return settled
}

// leave writes everything that is held back.
func (r *reporter) leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaving = true
}

package agent

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// What a timer does over and over is written throttleBurst times at once, and then once in
// throttlePause. So a timer each second costs little, and a night's run is known at once,
// in case its machine dies.
const (
	throttleWindow = time.Minute
	throttleBurst  = 6
	throttlePause  = throttleWindow / throttleBurst
)

// tokenBucket limits the reports of a unit that changes unattended.
type tokenBucket struct {
	full time.Time // when it has throttleBurst again
}

// add counts a write. One that could not wait for a token leaves no debt.
func (w tokenBucket) add(now time.Time) tokenBucket {
	return tokenBucket{now.Add(min(max(w.full.Sub(now), 0)+throttlePause, throttleWindow))}
}

// next is when there is a token.
func (w tokenBucket) next() time.Time { return w.full.Add(throttlePause - throttleWindow) }

// changesUnattended says that a unit's state changes without anybody waiting for that: it is a
// timer, or others start it.
func (m *managed) changesUnattended(u unit.Name) bool {
	return u.Type() == "timer" || m.want != nil && m.want.Target == registry.Target_LOADED
}

// setThrottled says whether a unit's reports are limited.
func (r *reporter) setThrottled(u unit.Name, limited bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.throttled[u]; !limited {
		delete(r.throttled, u)
	} else if !ok {
		r.throttled[u] = tokenBucket{}
	}
}

// holdBack says that a unit only did what it always does since it was last written, and
// that this was often enough for now.
func (r *reporter) holdBack(u unit.Name, written, now []byte) bool {
	rest := time.Until(r.throttled[u].next())
	if r.leaving || rest <= 0 || !bytes.Equal(settledState(written), settledState(now)) || endsRareRun(written, now) {
		return false
	}
	if !r.later {
		r.later = true
		time.AfterFunc(rest, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.later = false
			hook.Signal(r.wake)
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
	soon := o.NextTriggerUnixUs != 0 && o.NextTriggerUnixUs-o.Timer.TriggeredUnixUs < throttlePause.Microseconds()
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
	o.PreviousRunMs = 0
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

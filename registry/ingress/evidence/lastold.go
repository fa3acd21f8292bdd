package evidence

import "sync"

// LastOld remembers that the old version of a route has failed, for the checks after its last instance is gone.
// A fault of both versions would otherwise fail the last instance of an update. It is safe for concurrent use.
type LastOld struct {
	mu     sync.Mutex
	failed Responses
}

// Complete notes the probes of a check, and adds the remembered ones if it has none of the old version.
func (l *LastOld) Complete(r *Route) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case r.Old.DiffersFrom(r.Before):
		l.failed = r.Old
	case r.Old.Total() > 0, r.New.Total() > 0 && !r.New.DiffersFrom(r.Before):
		l.failed = Responses{}
	default:
		r.Old = l.failed
	}
}

// Failed returns the remembered probes.
func (l *LastOld) Failed() Responses {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

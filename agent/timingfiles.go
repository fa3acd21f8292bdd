package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// timingFiles is the part of the agent that keeps [timings] for the next clusterd of this boot. The registry
// would not do, since a restore loses the reports. Only a unit that has had trouble has a file.
type timingFiles struct{ *Agent }

// timingsDir is in the run directory.
const timingsDir = "timings"

func (a timingFiles) path(u unit.Name) string { return filepath.Join(a.RunDir, timingsDir, string(u)) }

// measure adds a unit's timings to its report.
func (a timingFiles) measure(u unit.Name, m *managed, o *registry.Observed, s Status) {
	if m.saved == nil {
		a.resume(u, m)
	}
	m.timings.annotate(o, s, time.Now())
	m.timings.noteDeath(o, m.want, time.Now())
	lasting := m.timings
	lasting.waitingSince = time.Time{}
	if hadTrouble := s.Restarts > 0 || o.Repeats || s.OOMKills > 0 || !lasting.deadSince.IsZero(); !hadTrouble {
		lasting = timings{}
	}
	if lasting == *m.saved || m.want == nil {
		return
	}
	*m.saved = lasting
	if lasting == (timings{}) {
		a.forget(u)
		return
	}
	file := a.path(u)
	err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), atomicfile.Write(file, registry.Encode(o), 0o600))
	if err != nil {
		a.Log.Warn("timings not saved; a problem may return when clusterd restarts", "unit", u, "error", err)
	}
}

func (a timingFiles) resume(u unit.Name, m *managed) {
	m.saved = &timings{}
	value, err := os.ReadFile(a.path(u))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	o, invalid := registry.Decode[registry.Observed](registry.Record{Value: value})
	if err := errors.Join(err, invalid); err != nil {
		a.Log.Warn("timings not read; a problem may return", "unit", u, "error", err)
		return
	}
	m.timings.resume(o)
	*m.saved = m.timings
}

func (a timingFiles) forget(u unit.Name) {
	if err := os.Remove(a.path(u)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.Log.Warn("timings not removed", "unit", u, "error", err)
	}
}

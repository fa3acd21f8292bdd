package volumes

import (
	"maps"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
)

// No file names the volumes that nsrun makes for an image, so they are found only after a start.

// noteImplicit records that a unit has begun to use its image's volumes, and says whether it has any. A
// job's container may be gone before a scan could tell which machine has used its copy last.
func (h *Hook) noteImplicit(u unit.Name, began time.Time) bool {
	names := h.here.Implicit(u)
	if len(names) > 0 {
		h.note(u, names, began)
		h.measureSoon(names)
	}
	return len(names) > 0
}

// awaitImplicit is noteImplicit for a start by systemd itself, which may have yet to make the volumes.
func (h *Hook) awaitImplicit(u hook.Unit) {
	if u.File == nil || !runsNsrun(u.File, h.env.IsNsrun) || h.noteImplicit(u.Name, time.Now()) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.triggered[u.Name] = time.Now()
	h.signal()
}

// findImplicit looks for the volumes of such starts, and returns the time until its next look.
func (h *Hook) findImplicit() time.Duration {
	h.mu.Lock()
	starts := maps.Clone(h.triggered)
	h.mu.Unlock()
	next := sizeSeldom
	for u, began := range starts {
		if !h.noteImplicit(u, began) && time.Since(began) < makesVolume {
			next = min(next, max(time.Since(began), inspectOften), inspectSeldom)
			continue
		}
		h.mu.Lock()
		delete(h.triggered, u)
		h.mu.Unlock()
	}
	return next
}

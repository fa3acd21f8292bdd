package await

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// servingSteady is how long all units have to look well before that is said. systemd calls a program
// active before it has begun, and the first report of a run may have the health of the previous one.
const servingSteady = NoticeAfter

// noteServing says, once, that only the watch of the new version is left to wait for. It says that
// the units serve only if each has passed a health check or has reported that it is ready.
func (w *waiter) noteServing(now time.Time) {
	if w.saidServing || !w.onlySettles() {
		w.servesSince = time.Time{}
		return
	}
	if w.servesSince.IsZero() {
		w.servesSince = now
	}
	if now.Sub(w.servesSince) < servingSteady {
		return
	}
	w.saidServing = true
	w.live.Clear()
	if slices.ContainsFunc(w.goals, func(g deploy.Goal) bool { return w.last[g.Name].Unchecked }) {
		w.p.Note("all units were started with the new version; waiting until it has settled")
		return
	}
	w.p.Note("all units serve the new version; waiting until it has settled")
}

func (w *waiter) onlySettles() (settles bool) {
	if len(w.backs) > 0 || w.release != nil && w.release.Release.State != api.ReleaseInProgress {
		return false
	}
	for i, g := range w.goals {
		o := w.last[g.Name]
		switch {
		case !g.Applied || w.errs[i] != nil:
			return false
		case o.Settling:
			settles = true
		case g.Verb == deploy.VerbDestroy: // removals come after the watch
		case !o.Done || o.Err != nil:
			return false
		}
	}
	return settles
}

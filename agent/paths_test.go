package agent

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// TestAwaitsAfterRestart: a machine that refused a unit for a path which it lacks takes
// that back once the path is there, though clusterd was started again in between and the
// unit has left.
func TestAwaitsAfterRestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		path := filepath.Join(t.TempDir(), "data")
		w.assignContainer(web, "Image=app:1\nVolume="+path+":/data", registry.Target_LAUNCHED, 1)
		w.start()
		w.want("refused", w.observed(web), "// generation 1: no-path("+path+")")
		w.commit(registry.Op{Delete: registry.Single(registry.AssignmentKey(me, web))},
			registry.Op{Delete: registry.Single(registry.ObservedKey(me, web))})
		w.settle()
		_ = w.stop()

		w.start()
		time.Sleep(9 * time.Second)
		w.want("still missing", w.observed(web), "nothing")
		must(t, os.Mkdir(path, 0o755))
		time.Sleep(6 * time.Second)
		w.settle()
		w.want("found", w.observed(web), "// generation 0: found")
		_ = w.stop()
	})
}

package agent

import (
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestSoftRebootIsABoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const job, left = unit.Name("job.service"), unit.Name("left.service")
		w, unitDir := newWorld(t), t.TempDir()
		start := func(userspace, want string) {
			t.Helper()
			var err error
			if w.boot, err = Incarnation(w.dir, unitDir, "boot1", userspace); err != nil || w.boot != want {
				t.Fatalf("in user space %q the incarnation is %q, %v; want %q", userspace, w.boot, err, want)
			}
			w.start()
			w.settle()
		}
		w.start() // software that knows of no soft reboots
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.assign(left, "v1", registry.Target_LAUNCHED, 1)
		w.assign(job, "job\nType=oneshot", registry.Target_LAUNCHED, 1)
		w.settle()
		_, _ = w.stop(), w.manager.took()
		for _, u := range []unit.Name{web, left} {
			w.manager.units[u].Status = Status{}
		}
		w.down = true // it gives up its lease, as at a shutdown
		for _, userspace := range []string{"first", "first", ""} {
			start(userspace, "boot1")
			w.want("a restart of clusterd starts nothing that was stopped", w.manager.took(), "")
			_ = w.stop()
		}

		w.commit(registry.Op{Delete: registry.Single(registry.AssignmentKey(me, left))})
		start("second", "boot1-soft1")
		w.want("after a soft reboot", w.manager.took(), "start web.service")
		w.want("a unit that went elsewhere is to be cleaned up", w.observed(left), "loaded/inactive/dead generation 0 unclaimed")
		if err := w.stop(); err != nil {
			t.Errorf("the machine is taken for another: %v", err)
		}
		start("second", "boot1-soft1")
		w.want("it counts once", w.manager.took(), "")
		_ = w.stop()
	})
}

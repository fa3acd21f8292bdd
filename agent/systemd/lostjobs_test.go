package systemd

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/godbus/dbus/v5"
)

// signalQueue keeps the signals that the bus makes up.
type signalQueue []*dbus.Signal

func (q *signalQueue) DeliverSignal(_, _ string, s *dbus.Signal) { *q = append(*q, s) }

func TestAJobThatAReloadHasDroppedIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := scriptedBus(t, func([]any) any { return []listedJob{{Path: "/waits", UnitPath: "/"}} })
		var queue signalQueue
		b.queue = &queue
		results := map[dbus.ObjectPath]<-chan string{}
		for _, path := range []dbus.ObjectPath{"/waits", "/dropped", "/ended"} {
			results[path], _ = b.watchJob(func() (dbus.ObjectPath, error) { return path, nil })
		}
		d := New(Config{Log: slog.New(slog.DiscardHandler)})
		d.signal(b, &dbus.Signal{Name: managerIface + ".Reloading", Body: []any{false}})
		synctest.Wait()
		b.jobRemoved(&dbus.Signal{Body: []any{uint32(1), dbus.ObjectPath("/ended"), "a.service", "done"}})
		for _, s := range queue {
			d.signal(b, s)
		}
		for path, want := range map[dbus.ObjectPath]string{"/waits": "", "/dropped": "canceled", "/ended": "done"} {
			got := ""
			if len(results[path]) > 0 {
				got = <-results[path]
			}
			if got != want {
				t.Errorf("the result of %s is %q, want %q", path, got, want)
			}
		}
	})
}

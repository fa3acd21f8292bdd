package agent

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// slowInstaller holds the file of friend.service back for a minute, as the fetch of a program does.
type slowInstaller struct {
	hook.Nop
	err error
}

func (h slowInstaller) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	if e != hook.Writing || u.Name != "friend.service" {
		return nil
	}
	if h.err == nil {
		time.Sleep(time.Minute)
	}
	return h.err
}

func TestAStartWaitsForUnitsThatAreBeingInstalled(t *testing.T) {
	for _, c := range []struct{ name, main, friend string }{
		{"it requires the other", "lonely\n[Unit]\nRequires=friend.service", "f"},
		{"it wants the other", "m\n[Unit]\nWants=friend.service", "f"},
		{"the other is wanted by it", "m", "f\n[Install]\nWantedBy=web.service"},
		{"only systemd knows", "lonely", "f"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.tenant = func(hook.Env) hook.Hook { return slowInstaller{} }
				w.assign(web, c.main, registry.Target_LAUNCHED, 1)
				w.assign("friend.service", c.friend, registry.Target_LOADED, 1)
				w.start()
				defer func() { _ = w.stop() }()
				time.Sleep(30 * time.Second)
				o, _, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, web))
				must(t, err)
				namesIt := strings.Contains(o.Reason, "friend.service")
				if o.Generation != 0 || !o.Cause().IsProgress() || !namesIt {
					t.Errorf("meanwhile, it is reported as %v", o)
				}
				time.Sleep(2 * time.Minute)
				w.want("afterwards", w.observed(web), "loaded/active/running generation 1")
			})
		})
	}
}

func TestAFailedInstallationIsNamed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.tenant = func(hook.Env) hook.Hook { return slowInstaller{err: errors.New("disk full")} }
		w.assign(web, "lonely\n[Unit]\nRequires=friend.service", registry.Target_LAUNCHED, 1)
		w.assign("friend.service", "f", registry.Target_LOADED, 1)
		w.start()
		defer func() { _ = w.stop() }()
		time.Sleep(time.Minute)
		if got := w.observed(web); !strings.Contains(got, "friend.service") || !strings.HasSuffix(got, "disk full") {
			t.Errorf("it is reported as %s", got)
		}
	})
}

func TestAStartWithoutALeaseIsProgress(t *testing.T) {
	m := &managed{want: &Desired{Generation: 1}}
	m.failed(fence.ErrNoLease)
	if !m.reason.IsProgress() {
		t.Errorf("it is reported as %+v", m.reason)
	}
}

// crash ends web.service with the units that systemd would stop, behind the agent's back.
func (w *world) crash(along ...unit.Name) {
	w.settle()
	w.manager.took()
	w.manager.mu.Lock()
	defer w.manager.mu.Unlock()
	w.manager.set(web, "failed", "failed")
	for _, u := range along {
		w.manager.set(u, "inactive", "dead")
	}
}

func (w *world) restartBySystemd() {
	w.manager.mu.Lock()
	defer w.manager.mu.Unlock()
	w.manager.set(web, "active", "running")
}

func TestBoundUnitsReturnAfterACrash(t *testing.T) {
	for name, comeBack := range map[string]func(*world){
		"by Restart=": (*world).restartBySystemd,
		"by a rollback": func(w *world) {
			w.settle()
			w.assign(web, "v0", registry.Target_LAUNCHED, 2)
		},
		"while clusterd is down": func(w *world) {
			_ = w.stop()
			w.restartBySystemd()
			w.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, func(t *testing.T, w *world) {
				w.assign(web, "v1", registry.Target_LAUNCHED, 1)
				w.settle()
				const bound = "\n[Unit]\nBindsTo=web.service"
				w.assign("side.service", "s"+bound, registry.Target_LAUNCHED, 1)
				w.assign("next.service", "n\n[Unit]\nRequires=side.service", registry.Target_LAUNCHED, 1)
				w.assign("once.service", "job\nType=oneshot"+bound, registry.Target_LAUNCHED, 1)
				w.assign("ended.service", "job\n[Unit]\nRequires=web.service", registry.Target_LAUNCHED, 1)
				w.assign("stopped.service", "s"+bound, registry.Target_LOADED, 1)
				w.crash("side.service", "next.service")
				comeBack(w)
				time.Sleep(time.Minute)
				did := w.manager.took()
				for u, want := range map[string]int{"side": 1, "next": 1, "once": 0, "ended": 0, "stopped": 0} {
					if strings.Count(did, "start "+u) != want {
						t.Errorf("want %d starts of %s: %s", want, u, did)
					}
				}
			})
		})
	}
}

func TestABoundUnitThatWasStoppedByHandStaysSo(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.assign("side.service", "s\n[Unit]\nBindsTo=web.service", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.took()
		must(t, w.stop())
		w.manager.units["side.service"].Status = Status{}
		w.start()
		w.want("steps", w.manager.took(), "")
	})
}

func TestAServiceLeavesAfterItsTimer(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		w.assign(web, "job", registry.Target_LOADED, 1)
		w.assign("web.timer", "t", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.took()
		w.manager.refuse("stop web.timer")
		w.assign("web.timer", "t", registry.Target_GONE, 2)
		w.assign(web, "job", registry.Target_GONE, 2)
		w.settle()
		w.want("while the timer runs", w.manager.took(), "")
		w.manager.refuse("")
		time.Sleep(time.Minute)
		w.want("afterwards", w.observed(web), "gone generation 2")
	})
}

func TestANewClusterdStartsNoUnitThatHasRunSinceItFailed(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.assign("side.service", "fail\n[Unit]\nRequires=web.service", registry.Target_LAUNCHED, 1)
		w.settle()
		for _, state := range [][2]string{{"active", "running"}, {"inactive", "dead"}} {
			<-time.After(time.Minute)
			w.manager.mu.Lock()
			w.manager.set("side.service", state[0], state[1])
			w.manager.mu.Unlock()
			w.settle()
		}
		w.manager.took()
		must(t, w.stop())
		w.start()
		w.want("steps", w.manager.took(), "")
	})
}

func TestRunningUnitsThatRequireEachOtherAreReplaced(t *testing.T) {
	withAgent(t, func(t *testing.T, w *world) {
		assign := func(version string, generation uint64) {
			w.assign(web, version+"\n[Unit]\nRequires=side.service", registry.Target_LAUNCHED, generation)
			w.assign("side.service", version+"\n[Unit]\nRequires=web.service", registry.Target_LAUNCHED, generation)
		}
		assign("v1", 1)
		w.settle()
		<-time.After(time.Minute)
		must(t, w.stop())
		w.manager.took()
		l, err := openLedger(ledgerDir(w.dir))
		must(t, err)
		must(t, l.reopen(web))
		must(t, l.reopen("side.service"))
		assign("v2", 2)
		w.start()
		<-time.After(time.Minute)
		if did := w.manager.took(); !strings.Contains(did, "start web") || !strings.Contains(did, "start side") {
			t.Errorf("want both started: %s", did)
		}
	})
}

func TestLedgerOfThePreviousReleaseHasNoInterruptedChange(t *testing.T) {
	dir := t.TempDir()
	l, err := openLedger(dir)
	must(t, err)
	must(t, l.put(entry{Unit: web, Done: 2, Cut: true}))
	must(t, l.put(entry{Unit: "job.service", Begun: 2, Done: 1, Cut: true}))
	l, err = openLedger(dir)
	must(t, err)
	if loaded, _ := l.get(web); loaded.Cut {
		t.Error("the finished change of a loaded unit counts as interrupted")
	}
	if job, _ := l.get("job.service"); !job.Cut {
		t.Error("a job's run that was cut counts as finished")
	}
}

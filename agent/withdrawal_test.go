package agent

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// fakeRouter gives every unit but plain.service an address. Its callers follow when told to.
type fakeRouter struct {
	runsInPod atomic.Bool
	hook.Nop
	env      hook.Env
	followed chan struct{}
	health   atomic.Pointer[Health]
	fakeReboot

	endOfStart time.Duration // how long its part after a start takes
}

func (r *fakeRouter) Notify(_ context.Context, e hook.Event, _ hook.Unit) error {
	if e == hook.Done {
		time.Sleep(r.endOfStart)
	}
	return nil
}

func (r *fakeRouter) Route(u unit.Name) (hook.Route, bool) {
	route := hook.Route{Addresses: map[string]string{"shop.network": "10.48.1.2"}, Container: string(u)}
	if network, isFront := strings.CutSuffix(string(u), "-front.service"); isFront {
		route.Addresses = map[string]string{network + ".network": "10.48.1.2"}
		route.Backend = &registry.Backend{Port: 80}
	}
	return route, u != "plain.service"
}

func (r *fakeRouter) AwaitWithdrawn(ctx context.Context, _ unit.Name) []string {
	select {
	case <-r.followed:
		return nil
	case <-ctx.Done():
		return []string{"m2"}
	}
}

func (r *fakeRouter) checkOf(string) Health { return *r.health.Load() }

// withRouter runs test with an agent on whose machine web.service is in service.
func withRouter(t *testing.T, test func(*testing.T, *world)) {
	inWorld(t, func(t *testing.T, w *world) {
		w.router = &fakeRouter{followed: make(chan struct{})}
		w.router.health.Store(&Health{})
		w.start()
		defer func() { _ = w.stop() }()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.took()
		w.want("start", w.service(web), inService)
		test(t, w)
	})
}

const inService, withdrawn = "active 10.48.1.2", "active 10.48.1.2 withdrawn"

// service is what callers are told of a unit.
func (w *world) service(u unit.Name) string {
	w.t.Helper()
	time.Sleep(sameMoment)
	synctest.Wait()
	o, _, err := readRecord[registry.Observed](w.t.Context(), w.store, registry.ObservedKey(me, u))
	must(w.t, err)
	text := o.GetActive() + " " + o.GetAddresses()["shop.network"] + " " + o.GetHealth()
	if o.GetWithdrawn() {
		text += " withdrawn"
	}
	return strings.Join(strings.Fields(text), " ")
}

func (w *world) restartWeb() {
	w.put(registry.AssignmentKey(me, web), &registry.Assignment{File: string(w.file("v1")), Target: registry.Target_LAUNCHED, Generation: 2, RestartGeneration: 2})
}

func TestAUnitIsWithdrawnBeforeItStops(t *testing.T) {
	for _, tt := range []struct {
		name         string
		order        func(*world)
		first, after string
	}{
		{"update", func(w *world) { w.assign(web, "v2", registry.Target_LAUNCHED, 2) }, "stop", inService},
		{"restart", (*world).restartWeb, "restart", inService},
		{"restart for a hook", func(w *world) { w.router.env.Units.Restart(w.t.Context(), web, "it has to") }, "restart", inService},
		{"stop", func(w *world) { w.assign(web, "v1", registry.Target_LOADED, 2) }, "stop", "inactive"},
		{"move", func(w *world) { w.assign(web, "v1", registry.Target_GONE, 2) }, "stop", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withRouter(t, func(t *testing.T, w *world) {
				tt.order(w)
				w.settle()
				w.want("while callers follow", w.service(web)+w.manager.took(), withdrawn)
				close(w.router.followed)
				synctest.Wait()
				first, _, _ := strings.Cut(w.manager.took(), ";")
				w.want("once they have", first, tt.first+" web.service")
				w.settle()
				w.want("afterwards", w.service(web)+w.manager.took(), tt.after)
			})
		})
	}
}

func TestWatchedRunIsUntriedFromItsFirstReport(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const front unit.Name = "shop-front.service"
		w.router = &fakeRouter{endOfStart: 3 * time.Second}
		w.router.health.Store(&Health{})
		w.start()
		defer func() { _ = w.stop() }()
		w.put(registry.AssignmentKey(me, front), &registry.Assignment{
			File: string(w.file("v2")), Target: registry.Target_LAUNCHED, Generation: 1, WatchMs: 10_000,
		})
		time.Sleep(2 * time.Second)
		o, _, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, front))
		must(t, err)
		if isEarly := o.GetActive() == "active" && o.Generation == 0; !isEarly || !o.Untried {
			t.Errorf("before its start has ended, the report is %v", o)
		}
		time.Sleep(w.router.endOfStart)
	})
}

func TestOnlyUnitsThatGetCallsWaitAndNotForLong(t *testing.T) {
	withRouter(t, func(t *testing.T, w *world) {
		w.assign("plain.service", "p", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.took()
		w.assign("plain.service", "p", registry.Target_LOADED, 2)
		w.assign(web, "v1", registry.Target_LOADED, 2)
		w.settle()
		w.want("at once", w.manager.took(), "stop plain.service")
		time.Sleep(withdrawMax) // the bubble's clock
		w.want("without an answer", w.manager.took(), "stop web.service")
	})
}

func TestALeavingUnitServesTheLastRequestsOfItsFrontEnd(t *testing.T) {
	for _, tt := range []struct {
		name   string
		front  unit.Name
		target registry.Target
		want   string
	}{
		{"they leave together", "shop-front.service", registry.Target_GONE, inService},
		{"the front end stays", "shop-front.service", registry.Target_LAUNCHED, withdrawn},
		{"it is on another network", "blog-front.service", registry.Target_GONE, withdrawn},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withRouter(t, func(t *testing.T, w *world) {
				w.assign(tt.front, "f", registry.Target_LAUNCHED, 1)
				w.settle()
				w.assign(tt.front, "f", tt.target, 2)
				w.assign(web, "v1", registry.Target_GONE, 2)
				w.settle()
				w.want("while the front end has callers", w.service(web), tt.want)
				close(w.router.followed)
				w.settle()
				w.want("afterwards", w.service(web), "")
			})
		})
	}
}

func TestDependentsAreWithdrawnWithTheirUnit(t *testing.T) {
	withRouter(t, func(t *testing.T, w *world) {
		w.assign("plain.service", "p", registry.Target_LAUNCHED, 1)
		w.settle()
		w.manager.bound = map[unit.Name][]unit.Name{"plain.service": {web}}
		w.assign("plain.service", "p2", registry.Target_LAUNCHED, 2)
		w.settle()
		w.want("before", w.service(web), withdrawn)
		close(w.router.followed)
		w.settle()
		w.want("after", w.service(web), inService)
	})
}

func TestADependentThatStartsDuringAWithdrawalIsStartedAgain(t *testing.T) {
	withRouter(t, func(t *testing.T, w *world) {
		w.manager.bound = map[unit.Name][]unit.Name{web: {"plain.service"}}
		w.assign(web, "v2", registry.Target_LAUNCHED, 2)
		w.assign("plain.service", "p", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("while callers follow", w.manager.took(), "write plain.service@"+hashOf("p")+"; start plain.service")
		close(w.router.followed)
		w.settle()
		w.want("once they have", w.manager.took(), "stop web.service; write web.service@"+hashOf("v2")+"; start web.service; start plain.service")
	})
}

func TestAWithdrawalEndsIfTheStopDoesNotHappen(t *testing.T) {
	for name, instead := range map[string]func(*world){
		"it is to run after all": func(w *world) { w.assign(web, "v1", registry.Target_LAUNCHED, 3); w.settle() },
		"clusterd stops":         func(w *world) { _ = w.stop(); w.stop = func() error { return errors.New("stopped") } },
	} {
		t.Run(name, func(t *testing.T) {
			withRouter(t, func(t *testing.T, w *world) {
				w.assign(web, "v1", registry.Target_LOADED, 2)
				w.settle()
				w.want("before", w.service(web), withdrawn)
				instead(w)
				w.want("after", w.service(web)+w.manager.took(), inService)
			})
		})
	}
}

func TestAShutdownWithdrawsAllUnitsUntilAnAgentIsBack(t *testing.T) {
	withRouter(t, func(t *testing.T, w *world) {
		w.down = true
		_ = w.stop()
		w.want("shutdown", w.service(web), withdrawn)
		w.down = false
		w.start()
		w.want("cancelled", w.service(web), inService)
	})
}

func TestARebootWithdrawsAllUnitsUnlessItIsRefused(t *testing.T) {
	for held, want := range map[bool]string{false: withdrawn, true: inService} {
		withRouter(t, func(t *testing.T, w *world) {
			w.router.held.Store(held)
			w.put(registry.RebootKey(me), &registry.Reboot{Phase: registry.RebootPhase_REBOOT_DOWN, Incarnation: "boot1"})
			w.want("ordered", w.service(web), withdrawn)
			if w.router.done.Load() {
				t.Error("the reboot did not wait for callers")
			}
			time.Sleep(withdrawMax + rebootRetry) // the bubble's clock
			w.want("tried", w.service(web), want)
		})
	}
}

func TestTheNewRunIsReportedWithItsOwnHealth(t *testing.T) {
	withRouter(t, func(t *testing.T, w *world) {
		close(w.router.followed)
		// The pauses between reports are not for these.
		for _, status := range []string{"healthy", "unhealthy", "healthy"} {
			w.router.health.Store(&Health{Status: status})
			w.router.env.Units.Report(t.Context(), web)
			w.want("change", w.service(web), inService+" "+status)
		}
		w.router.health.Store(&Health{Status: "starting"}) // and Checks has not told yet
		w.restartWeb()
		w.want("restart", w.service(web), inService+" starting")
	})
}

package agent

import (
	"context"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestAPodIsReadyWhenItsContainersAre(t *testing.T) {
	const pod = "shop-pod.service"
	const member = "plain.service"
	inWorld(t, func(t *testing.T, w *world) {
		var healthChanged func(unit.Name, Health)
		w.checks = func(_ context.Context, changed func(unit.Name, Health)) { healthChanged = changed }
		w.pull = (&images{has: map[string]bool{"app:1": true}}).pull
		w.router = &fakeRouter{followed: make(chan struct{})}
		w.router.health.Store(&Health{Status: "starting"})
		w.start()
		defer func() { _ = w.stop() }()
		unready := func() string {
			w.settle()
			o, _, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, pod))
			must(t, err)
			return o.GetPodUnready()
		}
		text := []byte("[Pod]\n[Service]\nRestart=no\n")
		w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
		w.put(registry.AssignmentKey(me, pod),
			&registry.Assignment{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED, Generation: 1})
		w.want("alone", unready(), "no container runs in it")
		w.router.runsInPod.Store(true)
		time.Sleep(podPollEvery)
		w.want("with the container of a script", unready(), "")
		w.router.runsInPod.Store(false)
		time.Sleep(podPollEvery)
		w.want("after the script", unready(), "no container runs in it")

		w.assignContainer(member, "Image=app:1\nPod=shop.pod", registry.Target_LAUNCHED, 1)
		w.want("before the first check", unready(), "its container plain.service is starting")
		w.router.health.Store(&Health{})
		healthChanged(member, Health{Status: "healthy"})
		w.want("healthy", unready(), "")
		healthChanged(member, Health{Status: "unhealthy"})
		w.want("unhealthy", unready(), "its container plain.service is unhealthy")
		healthChanged(member, Health{Status: "healthy"})

		w.manager.took()
		w.assignContainer(member, "Image=app:1", registry.Target_LAUNCHED, 2)
		w.settle()
		w.want("before its container stops", w.service(pod)+w.manager.took(), withdrawn)
		close(w.router.followed)
		w.want("its container has left", unready(), "no container runs in it")
		w.want("the withdrawal is over", w.service(pod), inService)
	})
}

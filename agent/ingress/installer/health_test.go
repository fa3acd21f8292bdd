package installer

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

func serving(failing ...ingress.RouteFailure) ingress.Proxy {
	return ingress.Proxy{Status: &ingress.Status{Revision: 1, Failing: failing}}
}

func isDown(i *Installer) bool {
	facts := map[string]string{}
	i.AddFaults(facts)
	return facts[registry.FactProxyDown] != ""
}

func TestOnlyALastingSilenceOfTheProxyCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i := New(Config{File: filepath.Join(t.TempDir(), "none"), RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
		var hangs, reported atomic.Bool
		go i.WatchProxy(t.Context(), func(ctx context.Context) ingress.Proxy {
			if hangs.Load() {
				<-ctx.Done()
				return ingress.Proxy{}
			}
			return serving()
		}, func() { reported.Store(isDown(i)) })
		for _, step := range []struct {
			name          string
			needed, hangs bool
			seconds       time.Duration
			down          bool
		}{
			{"no ingress machine", false, true, 60, false},
			{"a short silence", true, true, 7, false},
			{"an answer", true, false, 4, false},
			{"a second short silence", true, true, 8, false},
			{"it lasts", true, true, 4, true},
			{"it answers again", true, false, 4, false},
			{"a long silence", true, true, 60, true},
			{"the ingress is disabled", false, true, 4, false},
		} {
			hangs.Store(step.hangs)
			i.health.setNeeded(step.needed)
			time.Sleep(step.seconds * time.Second)
			if reported.Load() != step.down {
				t.Errorf("%s: down is %v", step.name, !step.down)
			}
		}
	})
}

func TestSilentProxyStaysDownAcrossARestartOfClusterd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{File: filepath.Join(t.TempDir(), "none"), RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
		watch := func(i *Installer, answer ingress.Proxy) (changes int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			i.WatchProxy(ctx, func(context.Context) ingress.Proxy { return answer }, func() { changes++ })
			return changes
		}
		first := New(config)
		first.health.setNeeded(true)
		watch(first, ingress.Proxy{})

		second := New(config) // it has not read the registry
		if changes := watch(second, ingress.Proxy{}); changes != 0 || !isDown(second) {
			t.Errorf("down is %v after %d changes", isDown(second), changes)
		}
		watch(New(config), serving())
		if isDown(New(config)) {
			t.Error("the proxy is down after an answer and another restart")
		}
	})
}

func TestOnlyChangesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i := New(Config{File: t.TempDir() + "/none", RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
		i.health.setNeeded(true)
		shop := ingress.RouteFailure{Route: "shop.test", Failure: ingress.Failure{Cause: ingress.CauseTimeout}}
		for _, step := range []struct {
			proxy ingress.Proxy
			want  string
		}{
			{serving(), ""},
			{serving(shop), `map[failing-routes:{"routes":[{"route":"shop.test","cause":"timeout"}]}]`},
			{ingress.Proxy{}, "map[proxy-down:yes]"},
			{ingress.Proxy{Taken: []uint16{80}}, "map[proxy-down:port-80-taken]"},
			{ingress.Proxy{Status: &ingress.Status{}}, "map[proxy-down:no-routes]"},
			{serving(), "map[]"},
		} {
			got := ""
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			i.WatchProxy(ctx, func(context.Context) ingress.Proxy { return step.proxy }, func() {
				facts := map[string]string{}
				i.AddFaults(facts)
				got += fmt.Sprint(facts)
			})
			cancel()
			if got != step.want {
				t.Errorf("got the reports %q, want %q", got, step.want)
			}
		}
	})
}

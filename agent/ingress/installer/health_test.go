package installer

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALastingSilenceOfTheProxyCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i := New(Config{File: filepath.Join(t.TempDir(), "none"), RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
		var hangs, reported atomic.Bool
		go i.WatchProxy(t.Context(), func(ctx context.Context) error {
			if hangs.Load() {
				<-ctx.Done()
			}
			return ctx.Err()
		}, func() { reported.Store(i.ProxyDown()) })
		for _, step := range []struct {
			name          string
			needed, hangs bool
			seconds       time.Duration
			down          bool
		}{
			{"without a floating address", false, true, 60, false},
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
		watch := func(i *Installer, answer error) (changes int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			i.WatchProxy(ctx, func(context.Context) error { return answer }, func() { changes++ })
			return changes
		}
		first := New(config)
		first.health.setNeeded(true)
		watch(first, context.DeadlineExceeded)

		second := New(config) // it has not read the registry
		if changes := watch(second, context.DeadlineExceeded); changes != 0 || !second.ProxyDown() {
			t.Errorf("down is %v after %d changes", second.ProxyDown(), changes)
		}
		watch(New(config), nil)
		if New(config).ProxyDown() {
			t.Error("the proxy is down after an answer and another restart")
		}
	})
}

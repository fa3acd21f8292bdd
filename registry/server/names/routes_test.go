package names

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// gossiping is a registry with gossip, which may suspect machine "a".
type gossiping struct {
	control.Registry
	cache    *registry.Cache
	suspects atomic.Bool
}

func (g *gossiping) Fresh(context.Context) (*status.Snapshot, error) { return g.Cached(), nil }

func (g *gossiping) Cached() *status.Snapshot {
	health := status.Health{Suspected: func(m registry.MachineID) bool { return m == "a" && g.suspects.Load() }}
	return status.New(g.cache.View(), status.NewFiles(), health, time.Now())
}

// timeline records when each line is sent, and how many of its places are usable.
type timeline struct {
	*httptest.ResponseRecorder
	began time.Time
	lines []string
}

func (w *timeline) Write(line []byte) (int, error) {
	what := "beat"
	if string(line) != "\n" {
		var named api.NamedUnits
		if err := json.Unmarshal(line, &named); err != nil {
			return 0, err
		}
		usable := slices.DeleteFunc(named.Places, func(p api.Place) bool { return p.LeftOut != "" })
		what = fmt.Sprint(len(usable), " usable")
	}
	w.lines = append(w.lines, fmt.Sprint(time.Since(w.began), ": ", what))
	return len(line), nil
}

func TestAFollowerGetsBurstsOnceAndGossipAtABeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "[Service]\nExecStart=/bin/api\n"
		c := following(t, "api")
		g := &gossiping{cache: c.cache}
		go func() {
			time.Sleep(time.Millisecond)
			for _, m := range []registry.MachineID{"a", "b"} {
				name, file := unit.Name("api@"+m+".service"), string(unit.HashOf([]byte(text)))
				c.submit(name, text)
				c.write(registry.Op{Key: registry.MachineKey(m), Value: registry.Encode(&registry.Machine{Address: "192.0.2.1"})},
					registry.Op{Key: registry.AliveKey(m), Value: registry.Encode(&registry.Alive{})},
					registry.Op{Key: registry.AssignmentKey(m, name), Value: registry.Encode(&registry.Assignment{Generation: 1, File: file, Target: registry.Target_LAUNCHED})},
					registry.Op{Key: registry.ObservedKey(m, name), Value: registry.Encode(&registry.Observed{Generation: 1, File: file, Active: "active"})})
			}
			time.Sleep(3 * time.Second)
			g.suspects.Store(true)
		}()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		w := &timeline{ResponseRecorder: httptest.NewRecorder(), began: time.Now()}
		r := &handler.Request{Request: httptest.NewRequestWithContext(ctx, "POST", "/", nil), Writer: w}
		err := handlers{&control.Env{Registry: g}, c.Directory}.names(r,
			api.NamesRequest{Names: []string{"api"}, Follow: true})
		if problem := w.Header().Get(api.TrailerProblem); err != nil || problem != "" {
			t.Errorf("the stream ends with %v, %s", err, problem)
		}
		if got, want := strings.Join(w.lines, "; "), "0s: 0 usable; 100ms: 2 usable; 2s: beat; 4s: beat; 4s: 1 usable"; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

// withoutQuorum is a registry that never confirms the copy.
type withoutQuorum struct{ *gossiping }

func (withoutQuorum) Fresh(ctx context.Context) (*status.Snapshot, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// A name server waits 2 s for a name that it doesn't know.
func TestAFollowerIsAnsweredSoonWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "api")
		c.submit("api.service", plainText)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w := &timeline{ResponseRecorder: httptest.NewRecorder(), began: time.Now()}
		r := &handler.Request{Request: httptest.NewRequestWithContext(ctx, "POST", "/", nil), Writer: w}
		h := handlers{&control.Env{Registry: withoutQuorum{&gossiping{cache: c.cache}}}, c.Directory}
		err := h.names(r, api.NamesRequest{Names: []string{"api"}, Follow: true})
		if got := strings.Join(w.lines, "; "); err != nil || got != "500ms: 0 usable" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestAMachineGetsOnlyItsOwnNearbyNames(t *testing.T) {
	h := handlers{Env: &control.Env{Machine: "here"}}
	for want, caller := range map[string]pki.Identity{"nearby:here": {}, "nearby:a": {Role: pki.Machine, Name: "a"}} {
		names := []string{"db", api.NearbyName, "NEARBY:other"}
		if h.bindNearby(&handler.Request{Caller: control.Caller{ID: caller}}, names); !slices.Equal(names, []string{"db", want, want}) {
			t.Errorf("got %v, want %s", names, want)
		}
	}
}

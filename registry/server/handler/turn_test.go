package handler

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/pki"
)

func queued(ctx context.Context, q *Queue, body string) *Request {
	return &Request{Request: httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(body)), Writer: httptest.NewRecorder(), Queue: q}
}

func TestOnlyLargeReadsWait(t *testing.T) {
	many, long := "["+strings.Repeat("1,", smallUnitsMax+1)+"1]", `"`+strings.Repeat("x", smallBytesMax)+`"`
	for _, tt := range []struct {
		name  string
		call  api.Spec
		role  pki.Role
		body  string
		waits bool
	}{
		{"a dry run of many units", api.Spec(api.DryRunApplyCall), pki.Viewer, many, true},
		{"a long file", api.Spec(calls.LocalVerifyCall), pki.Viewer, long, true},
		{"a small dry run", api.Spec(api.DryRunApplyCall), pki.Viewer, "[1]", false},
		{"a change", api.Spec(api.ApplyCall), pki.Deployer, many, false},
		{"a stream", api.Spec(api.WatchCall), pki.Viewer, many, false},
		{"a control machine's part of a dry run", api.Spec(calls.LocalVerifyCall), pki.Control, long, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := NewQueue()
			first, second := queued(t.Context(), q, ""), queued(t.Context(), q, tt.body)
			second.Caller.ID.Role = tt.role
			if err := first.AwaitTurn(smallUnitsMax+1, 0); err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() { done <- second.decode(new(any), tt.call) }()
			if synctest.Wait(); len(done) == 0 != tt.waits {
				t.Errorf("%s: waits is %v", tt.name, !tt.waits)
			}
			first.EndTurn()
			if err := <-done; err != nil || q.bodyBytes.Load() != 0 {
				t.Errorf("%s: %v, and %d bytes still count as waiting", tt.name, err, q.bodyBytes.Load())
			}
		})
	}
}

func TestListsRunAFewAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue()
		ctx, leave := context.WithCancel(t.Context())
		var running, failed atomic.Int32
		for range listsMax + 2 {
			go func() {
				if queued(ctx, q, "").AwaitListTurn() == nil {
					running.Add(1)
				} else {
					failed.Add(1)
				}
			}()
		}
		synctest.Wait()
		leave()
		if synctest.Wait(); running.Load() != listsMax || failed.Load() != 2 {
			t.Errorf("%d lists ran, and %d waited until their callers left", running.Load(), failed.Load())
		}
	})
}

func TestFullQueueRefuses(t *testing.T) {
	q := NewQueue()
	q.bodyBytes.Store(waitingBytesMax)
	call := api.Spec(api.DryRunApplyCall)
	large := queued(t.Context(), q, `"`+strings.Repeat("x", 2*smallBytesMax)+`"`).decode(new(any), call)
	small := queued(t.Context(), q, `"x"`).decode(new(any), call)
	if api.ExitCode(large) != api.ExitNoAnswer || small != nil || q.bodyBytes.Load() != waitingBytesMax {
		t.Errorf("a large body: %v; a small one: %v; %d bytes wait", large, small, q.bodyBytes.Load())
	}
}

func TestClientThatDoesNotReadLosesItsTurn(t *testing.T) {
	q := NewQueue()
	q.stall = 50 * time.Millisecond
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r := &Request{Request: request, Writer: w, Queue: q}
		defer r.EndTurn()
		err := r.AwaitTurn(smallUnitsMax+1, 0)
		for text := make([]byte, 1<<20); err == nil; {
			_, err = r.Content().Write(text)
		}
	}))
	defer server.Close()
	response, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := queued(ctx, q, "").AwaitTurn(smallUnitsMax+1, 0); err != nil {
		t.Errorf("the next request got no turn: %v", err)
	}
}

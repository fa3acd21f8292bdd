package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// serveAt answers calls at a unix socket, and the knock before them.
func serveAt(t *testing.T, calls http.HandlerFunc) (endpoint string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	must(t, err)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(HeaderRelease, strconv.Itoa(ReleaseNumber))
		if !strings.HasSuffix(r.URL.Path, "/version") {
			calls(w, r)
		}
	}))
	server.Listener.Close()
	server.Listener = l
	server.Start()
	t.Cleanup(server.Close)
	return "unix://" + path
}

func starts(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusMisdirectedRequest)
	_, _ = w.Write([]byte(`{"error": {"message": "it is starting", "exit": 7}}`))
}

// While one control machine is starting, another may have made the change, or refused it:
// neither is asked a second time.
func TestAChangeIsAskedForOnce(t *testing.T) {
	for name, c := range map[string]struct {
		answer func(http.ResponseWriter)
		exit   int
	}{
		"the answer is lost": {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, ExitNoAnswer},
		"refused": {func(w http.ResponseWriter) {
			w.WriteHeader(http.StatusForbidden)
			_, _ = w.Write([]byte(`{"error": {"message": "refused", "exit": 5}}`))
		}, ExitRefused},
	} {
		var asked atomic.Int32
		other := serveAt(t, func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			c.answer(w)
		})
		client, err := Dial(serveAt(t, starts)+","+other, nil)
		must(t, err)
		client.StartWait = 3 * startAgain
		if _, err := client.Apply(t.Context(), Apply{}); ExitCode(err) != c.exit || asked.Load() != 1 {
			t.Errorf("%s: asked %d times, exit %d, %v; want once, exit %d", name, asked.Load(), ExitCode(err), err, c.exit)
		}
		client.Close()
	}
}

// Ending the wait for a control machine that is starting interrupts the call.
func TestWaitForAStartIsInterrupted(t *testing.T) {
	client, err := Dial(serveAt(t, starts), nil)
	must(t, err)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	client.StartWait, client.Starting = time.Minute, cancel
	if _, err := client.Units(ctx); !errors.Is(err, context.Canceled) || ExitCode(err) != ExitCanceled {
		t.Errorf("exit %d, %v", ExitCode(err), err)
	}
}

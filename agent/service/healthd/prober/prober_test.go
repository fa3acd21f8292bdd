package prober

import (
	"bufio"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/healthcheck/orders"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/unit/container/health"
)

func TestReadStatus(t *testing.T) {
	for response, want := range map[string]int{
		"HTTP/1.1 204 No Content\r\n\r\n": 204,
		"HTTP/1.0 500\n":                  500,
		"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 302 Found\r\n": 302,
		"SSH-2.0-OpenSSH\r\n":     0,
		"HTTP/1.1 200":            0,
		"":                        0,
		strings.Repeat("a", 9000): 0,
	} {
		got, err := readStatus(bufio.NewReader(strings.NewReader(response)))
		if got != want || (err == nil) != (want != 0) {
			t.Errorf("%.40q: got %d, %v; want %d", response, got, err, want)
		}
	}
}

// sleepers is a manager whose unit is a real process, which a restart replaces.
type sleepers struct {
	t        *testing.T
	pid      atomic.Int64
	restarts atomic.Int64
	isFrozen atomic.Bool
}

func (s *sleepers) MainPID(string, int) int   { return int(s.pid.Load()) }
func (s *sleepers) IsFrozen(string, int) bool { return s.isFrozen.Load() }

func (s *sleepers) Restart(string) error {
	s.restarts.Add(1)
	return s.start()
}

func (s *sleepers) start() error {
	cmd := exec.CommandContext(s.t.Context(), "sleep", "600")
	if err := cmd.Start(); err != nil {
		return err
	}
	go cmd.Wait()
	if old := s.pid.Swap(int64(cmd.Process.Pid)); old != 0 {
		process, _ := os.FindProcess(int(old))
		return process.Kill()
	}
	return nil
}

func TestFailingUnitIsRestartedUnlessFrozen(t *testing.T) {
	needs.Root(t)
	var status, requests atomic.Int64
	status.Store(http.StatusOK)
	checked := make(chan struct{}, 1)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		select {
		case checked <- struct{}{}:
		default:
		}
		w.WriteHeader(int(status.Load()))
	}))
	defer site.Close()
	manager := &sleepers{t: t}
	dir := orders.Dir(t.TempDir())
	probe := health.Probe{
		Port: uint16(site.Listener.Addr().(*net.TCPAddr).Port), Path: "/up?token=hidden",
		Interval: 100 * time.Millisecond, StartPeriod: time.Hour,
	}
	if err := manager.start(); err != nil {
		t.Fatal(err)
	}
	if err := dir.SetOrder("web.service", orders.Order{Probe: probe}); err != nil {
		t.Fatal(err)
	}
	go New(Config{Dir: dir, Manager: manager, Log: slog.New(slog.DiscardHandler)}).Run(t.Context())
	await := func(what string, holds func(orders.Result) bool) {
		t.Helper()
		for end := time.After(time.Minute); ; {
			r, _ := dir.Result("web.service")
			if r.PID == int(manager.pid.Load()) && holds(r) {
				return
			}
			select {
			case <-checked: // so the result of the check before is written
			case <-end:
				t.Fatalf("%s: last seen %+v, after %d restarts", what, r, manager.restarts.Load())
			}
		}
	}
	await("it is healthy", func(r orders.Result) bool { return r.Status == health.Healthy })

	manager.isFrozen.Store(true)
	status.Store(http.StatusInternalServerError)
	before := requests.Load()
	await("a frozen unit is left alone", func(r orders.Result) bool {
		return requests.Load() > before+6 && r.Status == health.Healthy && manager.restarts.Load() == 0
	})

	manager.isFrozen.Store(false)
	await("the next run is unhealthy until it passes", func(r orders.Result) bool {
		hasReason := strings.HasPrefix(r.Why, "GET /up at port") && strings.HasSuffix(r.Why, "status 500")
		return manager.restarts.Load() == 1 && r.Status == health.Unhealthy && hasReason
	})
	status.Store(http.StatusFound)
	await("it has recovered", func(r orders.Result) bool { return r.Status == health.Healthy && manager.restarts.Load() == 1 })
}

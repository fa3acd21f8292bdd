package unitcmd

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// programAnswered returns a program whose endpoint answers every request with a status and a
// problem; without a problem, it never answers.
func programAnswered(t *testing.T, problem *api.Problem) (*cli.Program, *strings.Builder) {
	dir, err := os.MkdirTemp("", "clusterctl") // a socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if problem == nil {
			<-t.Context().Done()
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(map[string]*api.Problem{"error": problem})
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	env := map[string]string{"HOME": dir, "CLUSTERCTL_ENDPOINT": "unix://" + socket}
	stderr := &strings.Builder{}
	return &cli.Program{Stderr: stderr, Getenv: func(name string) string { return env[name] }}, stderr
}

func oneChange() api.Apply {
	text := []byte("[Service]\nExecStart=/bin/true\n")
	hash := unit.HashOf(text)
	return api.Apply{Files: map[unit.Hash][]byte{hash: text}, Changes: []api.Change{{Name: "a.service", File: hash}}}
}

func TestDryRunOnAnOlderServerFailsOnlyForTheFiles(t *testing.T) {
	for name, tt := range map[string]struct {
		answer   *api.Problem
		patience time.Duration
		exit     int
	}{
		"no answer":         {nil, time.Millisecond, 0},
		"a machine's fault": {&api.Problem{Status: http.StatusInternalServerError, Exit: api.ExitFailed, Message: "no systemd-analyze"}, time.Minute, 0},
		"no rights":         {&api.Problem{Status: http.StatusForbidden, Exit: api.ExitRefused, Message: "not allowed"}, time.Minute, 0},
		"a bad file":        {&api.Problem{Status: http.StatusBadRequest, Exit: api.ExitUsage, Message: "a.service:2: wrong"}, time.Minute, api.ExitUsage},
	} {
		t.Run(name, func(t *testing.T) {
			p, stderr := programAnswered(t, tt.answer)
			client, err := p.Client()
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			err = verifyFiles(t.Context(), p, client, oneChange(), tt.patience)
			if api.ExitCode(err) != tt.exit || strings.Contains(stderr.String(), "no machine's systemd has checked") != (tt.exit == 0) {
				t.Errorf("exit code %d, %v, and %q", api.ExitCode(err), err, stderr)
			}
		})
	}
}

func TestDryRunOfRunGivesUpOnASilentEndpoint(t *testing.T) {
	p, stderr := programAnswered(t, nil)
	if err := dryRunContainer(t.Context(), p, oneChange(), 10*time.Millisecond); err != nil || !strings.Contains(stderr.String(), "no cluster has checked") {
		t.Errorf("%v, and %q", err, stderr)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if err := dryRunContainer(interrupted, p, oneChange(), time.Minute); err == nil {
		t.Error("an interrupt is no error")
	}
}

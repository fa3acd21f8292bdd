package unitcmd

import (
	"context"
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

// programUnanswered returns a program whose endpoint never answers.
func programUnanswered(t *testing.T) (*cli.Program, *strings.Builder) {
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
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		<-t.Context().Done()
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

func TestDryRunOfRunGivesUpOnASilentEndpoint(t *testing.T) {
	p, stderr := programUnanswered(t)
	if err := dryRunContainer(t.Context(), p, oneChange(), 10*time.Millisecond); err != nil ||
		!strings.Contains(stderr.String(), "no cluster has checked") {
		t.Errorf("%v, and %q", err, stderr)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if err := dryRunContainer(interrupted, p, oneChange(), time.Minute); err == nil {
		t.Error("an interrupt is no error")
	}
}

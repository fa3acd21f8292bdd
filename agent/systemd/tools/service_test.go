package tools_test

import (
	"bufio"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook/image/pull"
	"github.com/clusterd/clusterd/agent/hook/image/trust"
	"github.com/clusterd/clusterd/agent/imagecache/peers"
	"github.com/clusterd/clusterd/agent/systemd/pipedrun"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/registry/api"
)

func TestMain(m *testing.M) {
	pipedrun.Main()
	m.Run()
}

// fakeSystemd replaces systemd-run by a program that runs until it is killed, and systemctl by a
// script. It returns a function that waits for the arguments of the next call of either.
func fakeSystemd(t *testing.T, systemctl string) (nextCall func() string) {
	dir := t.TempDir()
	fifo := filepath.Join(dir, "calls")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	calls, err := os.OpenFile(fifo, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { calls.Close() })
	for name, script := range map[string]string{"systemd-run": "exec sleep 120", "systemctl": systemctl} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\nexec 3>'"+fifo+"'\necho \"$*\" >&3\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	lines := bufio.NewScanner(calls)
	return func() string {
		if err := calls.SetReadDeadline(time.Now().Add(time.Minute)); err != nil || !lines.Scan() {
			t.Fatalf("no further call: %v, %v", err, lines.Err())
		}
		return lines.Text()
	}
}

func TestCancelledWorkStopsItsService(t *testing.T) {
	for name, work := range map[string]func(context.Context) error{
		"pull": func(ctx context.Context) error {
			_, err := pull.NewPuller("/no/nsrun")(ctx, "localhost/app:1", true, nil, func(string) {})
			return err
		},
		"signatures": func(ctx context.Context) error {
			_, err := trust.NewTrier("/no/nsrun", nil)(ctx, nil)
			return err
		},
		"image": func(ctx context.Context) error { return peers.NewTool("/no/nsrun")(ctx, nil, io.Discard) },
		"volume": func(ctx context.Context) error {
			return volume.Outside{Program: []string{"/no/clusterd"}}.Send(ctx, "data", api.VolumeRead{}, io.Discard)
		},
	} {
		t.Run(name, func(t *testing.T) {
			nextCall := fakeSystemd(t, "")
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- work(ctx) }()
			started := nextCall()
			cancel()
			if <-ended == nil {
				t.Error("cancelled work succeeded")
			}
			service := regexp.MustCompile(`--unit=(\S+)`).FindStringSubmatch(started)
			if service == nil {
				t.Fatalf("the service has no name to stop it by: systemd-run %s", started)
			}
			if got := nextCall(); !regexp.MustCompile(`^stop .*` + service[1] + `$`).MatchString(got) {
				t.Errorf("systemctl %s; want a stop of %s", got, service[1])
			}
		})
	}
}

// runCancelled cancels a command of s once it runs, and returns when the command has ended.
func runCancelled(t *testing.T, s tools.Service, nextCall func() string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := s.Command(ctx, "true")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	nextCall()
	cancel()
	if cmd.Wait() == nil {
		t.Error("a cancelled command succeeded")
	}
}

func TestACancelledCommandWaitsForTheStop(t *testing.T) {
	stopped := filepath.Join(t.TempDir(), "stopped")
	runCancelled(t, tools.Service{StopWait: time.Hour}, fakeSystemd(t, "sleep 0.05; touch '"+stopped+"'"))
	if _, err := os.Stat(stopped); err != nil {
		t.Error(err)
	}
}

func TestASlowStopOutlivesTheCommand(t *testing.T) {
	nextCall := fakeSystemd(t, "echo $$ >&3; exec sleep 120")
	runCancelled(t, tools.Service{StopWait: time.Millisecond}, nextCall)
	nextCall()
	pid, err := strconv.Atoi(nextCall())
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Errorf("systemctl stop no longer runs: %v", err)
	}
}

func TestSystemdExpandsNothingOfAService(t *testing.T) {
	nextCall := fakeSystemd(t, "")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- tools.Service{Description: "100%n"}.Command(ctx, "echo", "$HOME").Run() }()
	got := nextCall()
	cancel()
	<-ended
	if !strings.Contains(got, "--description=100%%n ") || strings.Contains(got, "$HOME") {
		t.Error(got)
	}
}

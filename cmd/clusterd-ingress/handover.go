package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

const handoverTimeMax = 20 * time.Second

var errBusy = errors.New("the proxy is already stopping or reloading")

// reloadCall returns when the installed program serves. If it fails, the old process serves on.
var reloadCall = rpc.Call[api.None, api.None]{Method: "POST", Path: "/reload"}

func reload(ctx context.Context, control string) error {
	client, err := api.Dial("unix://"+control, nil)
	if err != nil {
		return err
	}
	return rpc.Send(ctx, client, reloadCall, api.None{})
}

func (p *process) controlCalls() http.Handler {
	calls := p.proxy.Control(func() (others []*api.Client) {
		for _, path := range p.retiringSockets() {
			if client, err := api.Dial("unix://"+path, nil); err == nil {
				others = append(others, client)
			}
		}
		return others
	})
	calls.HandleFunc(reloadCall.Method+" "+api.PathPrefix+reloadCall.Path, func(w http.ResponseWriter, _ *http.Request) {
		if err := p.handOver(); err != nil {
			p.log.Error("reload failed", "reason", err)
			http.Error(w, fmt.Sprintf("hand over to %s: %v; the old program serves on", p.program, err), http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	return calls
}

func (p *process) retiringSockets() []string {
	paths, _ := filepath.Glob(filepath.Join(p.runDir, "retiring-*.sock"))
	return paths
}

// announce tells systemd, or the process that started this one, that this one is about to serve.
func (p *process) announce(successor bool) error {
	if !successor {
		for _, path := range p.retiringSockets() { // systemd has ended their processes
			os.Remove(path)
		}
		_, err := daemon.SdNotify(false, daemon.SdNotifyReady)
		return err
	}
	ready := os.NewFile(readyFD, "ready")
	defer ready.Close()
	if _, err := fmt.Fprint(ready, os.Getpid()); err != nil {
		return fmt.Errorf("take over from the running proxy: %w", err)
	}
	return nil
}

func (p *process) handOver() error {
	if !p.handingOver.TryLock() {
		return errBusy
	}
	defer p.handingOver.Unlock()
	select {
	case <-p.succeeded:
		return errBusy
	default:
	}
	path := filepath.Join(p.runDir, fmt.Sprintf("retiring-%d.sock", os.Getpid()))
	os.Remove(path)
	listener, err := net.Listen("unix", path)
	if err != nil {
		return err
	}
	p.retiring = controlServer(p.proxy.Control(func() []*api.Client { return nil }))
	go p.retiring.Serve(listener)
	pid, err := p.startSuccessor()
	if err == nil {
		if _, err = daemon.SdNotify(false, fmt.Sprintf("MAINPID=%d", pid)); err != nil {
			successor, _ := os.FindProcess(pid)
			successor.Kill()
		}
	}
	if err != nil {
		listener.Close()
		return err
	}
	p.log.Info("handed over", "pid", pid)
	close(p.succeeded)
	return nil
}

// startSuccessor starts the installed program, and waits until it serves. The shell exits at once,
// which makes the program a child of systemd: only then does systemd notice its end.
func (p *process) startSuccessor() (pid int, err error) {
	ready, readyEnd, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer ready.Close() // a successor that is too late exits
	start := exec.Command("/bin/sh", "-c", `"$@" &`, "sh", p.program, "serve", "--successor", "--relay", p.relay)
	start.Stdout, start.Stderr, start.ExtraFiles = os.Stdout, os.Stderr, append(slices.Clip(p.files), readyEnd)
	err = start.Run()
	if readyEnd.Close(); err != nil {
		return 0, err
	}
	ready.SetReadDeadline(time.Now().Add(handoverTimeMax))
	said, err := io.ReadAll(ready)
	if pid, _ = strconv.Atoi(string(said)); pid > 0 {
		return pid, nil
	}
	if err != nil {
		return 0, fmt.Errorf("it was not ready after %v", handoverTimeMax)
	}
	return 0, errors.New("it exited at its start")
}

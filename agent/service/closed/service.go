package closed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/closer"
	"github.com/clusterd/clusterd/agent/service"
)

const socketFD = 3

// Service declares clusterd-ingress-closed.service.
func Service() service.Service {
	const trigger = "[Socket]\nListenStream=" + closer.Socket +
		"\nSocketMode=0600\nRemoveOnStop=yes\nTriggerLimitIntervalSec=0\n"
	return service.RuleKeeper(network.ClosedTable, "Closed ports behind the guards of routes", service.Socket, trigger, run)
}

var errNoPorts = errors.New("no port is closed")

// run keeps the rules until no port is closed. A stop leaves them, so that an upgrade opens none.
func run(ctx context.Context, _ io.Writer) error {
	firewall, err := kernelwatch.Subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES)
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	defer firewall.Close()
	listener, err := net.FileListener(os.NewFile(socketFD, "socket"))
	if err != nil {
		return fmt.Errorf("take the socket from systemd: %w", err)
	}
	changed := make(chan struct{}, 1)
	callers := make(chan net.Conn)
	tasks, running := errgroup.WithContext(ctx)
	context.AfterFunc(running, func() { listener.Close() })
	tasks.Go(func() error { return firewall.Run(running, nil, func() { hook.Signal(changed) }) })
	tasks.Go(func() error { return accept(running, listener, callers) })
	tasks.Go(func() error { return keepRules(running, changed, callers) })
	if err := tasks.Wait(); ctx.Err() == nil && !errors.Is(err, errNoPorts) {
		return err
	}
	return nil
}

// accept passes connections on. One that comes too late is answered with the result of a last look.
func accept(ctx context.Context, listener net.Listener, callers chan<- net.Conn) error {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		select {
		case callers <- conn:
		case <-ctx.Done():
			_, err := update(rules{})
			answer(conn, err)
			return nil
		}
	}
}

func answer(caller net.Conn, err error) {
	text := closer.InForce
	if err != nil {
		text = err.Error()
	}
	_, _ = io.WriteString(caller, text) // it may have given up
	caller.Close()
}

// update replaces the applied rules, if that is needed. It leaves them if the containers are not known.
func update(applied rules) (rules, error) {
	dir, err := network.Open(network.RunDir)
	if err != nil {
		return applied, err
	}
	containers, err := dir.Records()
	if err != nil {
		return applied, err
	}
	wanted := SystemDirectory.rules(containers)
	if wanted.areNeeded && reflect.DeepEqual(wanted, applied) && wanted.areInForce() {
		return wanted, nil
	}
	return wanted, wanted.apply()
}

func keepRules(ctx context.Context, changed <-chan struct{}, callers <-chan net.Conn) error {
	var applied rules
	var caller net.Conn
	for {
		var err error
		applied, err = update(applied)
		if caller != nil {
			answer(caller, err)
			caller = nil
		}
		if err != nil {
			return err
		}
		if !applied.areNeeded {
			return errNoPorts
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case caller = <-callers:
		}
	}
}

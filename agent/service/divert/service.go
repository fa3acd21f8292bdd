package divert

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/service"
)

// Service declares clusterd-ingress-divert.service.
func Service() service.Service {
	const description = "Login ports of the ingress's floating addresses"
	return service.RuleKeeper("clusterd-ingress-divert", description, service.Path, "[Path]\nPathExists="+orderFile+
		"\n", run)
}

var errNoOrder = errors.New("there is no order")

// run keeps the rules until the order is gone. A stop leaves them, so that an upgrade ends no connection.
func run(ctx context.Context, _ io.Writer) error {
	firewall, err := kernelwatch.Subscribe(unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES)
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	defer firewall.Close()
	files, err := kernelwatch.NewDir(filepath.Dir(orderFile), 0)
	if err != nil {
		return fmt.Errorf("watch %s: %w", orderFile, err)
	}
	defer files.Close()

	changed := make(chan struct{}, 1)
	tasks, running := errgroup.WithContext(ctx)
	tasks.Go(func() error { return firewall.Run(running, nil, func() { hook.Signal(changed) }) })
	tasks.Go(func() error {
		for {
			if _, err := files.Next(running); err != nil {
				return err
			}
			hook.Signal(changed)
		}
	})
	tasks.Go(func() error { return keepRules(running, changed) })
	if err := tasks.Wait(); ctx.Err() == nil && !errors.Is(err, errNoOrder) {
		return err
	}
	return nil
}

func keepRules(ctx context.Context, changed <-chan struct{}) error {
	var applied Order
	var lock *os.File
	defer func() { lock.Close() }() // a nil file has nothing to close
	for {
		order, err := readOrder(orderFile)
		if err != nil {
			return fmt.Errorf("read %s: %w", orderFile, err)
		}
		if len(order) == 0 || !slices.Equal(order, applied) || !order.isInForce() {
			if err := order.apply(); err != nil {
				return err
			}
			applied = order
		}
		if len(order) == 0 {
			return errNoOrder
		}
		if lock == nil {
			if lock, err = lockOrders(unix.LOCK_SH); err != nil {
				return fmt.Errorf("tell clusterd of the rules: %w", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

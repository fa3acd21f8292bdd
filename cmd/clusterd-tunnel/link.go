package main

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
)

// link is a TUN device that reports only changes of its MTU. WireGuard would otherwise close its
// port while the link is down, and open it again without root's buffers.
type link struct {
	tun.Device
	events <-chan tun.Event
}

func (l link) Events() <-chan tun.Event { return l.events }

// openLink takes over the persistent TUN device of that name, or makes it.
func openLink(name string) (tun.Device, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w; load a module: modprobe wireguard, or modprobe tun", err)
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR) // the header turns offloads on
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1)
	}
	if err != nil {
		return nil, err
	}
	// The library's own monitor closes the device when it misses events, as it does on a busy
	// machine where many containers start at once.
	device, _, err := tun.CreateUnmonitoredTUNFromFD(fd)
	if err != nil {
		return nil, err
	}
	events, err := watchLinks()
	if err != nil {
		return nil, fmt.Errorf("watch links: %w", err)
	}
	return link{device, events}, nil
}

// watchLinks asks WireGuard to read the MTU again whenever any link has changed, or events were lost.
func watchLinks() (<-chan tun.Event, error) {
	links, err := kernelwatch.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK)
	if err != nil {
		return nil, err
	}
	events := make(chan tun.Event)
	go links.Run(context.Background(), nil, func() { events <- tun.EventMTUUpdate })
	return events, nil
}

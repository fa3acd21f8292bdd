package main

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"
)

// link is a TUN device that reports only changes of its MTU. WireGuard would otherwise close its
// port while the link is down, and open it again without root's buffers.
type link struct {
	tun.Device
	events chan tun.Event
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
	present, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	device, err := tun.CreateTUNFromFile(os.NewFile(uintptr(fd), "/dev/net/tun"), present.MTU)
	if err != nil {
		return nil, err
	}
	l := link{device, make(chan tun.Event)}
	go func() {
		defer close(l.events)
		for e := range device.Events() {
			l.events <- e & tun.EventMTUUpdate
		}
	}()
	return l, nil
}

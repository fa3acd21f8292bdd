package dump

import (
	"errors"

	"github.com/vishvananda/netlink"
)

// attemptsMax bounds how often a listing is made.
const attemptsMax = 20

// Consistent calls list until it is not interrupted. If it always is, the last result comes
// with netlink.ErrDumpInterrupted: its entries exist, but others may be missing.
func Consistent[T any](list func() (T, error)) (result T, err error) {
	for range attemptsMax {
		if result, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return result, err
}

// Interfaces lists the links of the calling thread's network namespace, and their addresses.
// With an error it returns those that it has found.
func Interfaces() ([]netlink.Link, []netlink.Addr, error) {
	links, linksErr := Consistent(netlink.LinkList)
	addresses, err := Consistent(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	return links, addresses, errors.Join(linksErr, err)
}

package divert

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

const orderFile = network.DivertFile

// Order is the addresses and ports whose connections go to the proxy. Empty: none do.
type Order []netip.AddrPort

// lockOrders locks the directory of the order, until the result is closed. The service has a shared
// lock while its rules are in force, which is how clusterd knows that without the right to read them.
func lockOrders(how int) (*os.File, error) {
	dir, err := os.Open(filepath.Dir(orderFile))
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), how); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// isKept reports whether the service keeps the rules.
func isKept() bool {
	lock, err := lockOrders(unix.LOCK_EX | unix.LOCK_NB)
	if err == nil {
		lock.Close()
	}
	return errors.Is(err, unix.EWOULDBLOCK)
}

func readOrder(file string) (o Order, err error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return o, json.Unmarshal(text, &o)
}

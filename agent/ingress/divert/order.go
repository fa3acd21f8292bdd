package divert

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"
	"os"
)

// orderFile lies in a directory that only root may enter.
const orderFile = "/run/clusterd/ingress/divert.json"

// Order is the addresses and ports whose connections go to the proxy. Empty: none do.
type Order []netip.AddrPort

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

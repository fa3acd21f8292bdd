package overlay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Paths on a machine. All are lost at a reboot.
const (
	// Networks is empty or missing on a machine without overlay networks.
	Networks Dir = "/run/clusterd/networks"
	// KeyFile has the tunnel's private key in base64. It is written before the first network.
	// A key for each boot means that peers accept a machine whose clock was set back.
	KeyFile = "/run/clusterd/tunnel.key"
)

// State is a network as this machine has it.
type State struct {
	overlay.View
	Own overlay.Peer `json:"own"` // this machine, which is among the peers, too
	// LeftOut has the blocks that were taken out of the view with all their addresses, and why: "cause; fix".
	LeftOut map[netip.Prefix]string `json:"leftOut,omitempty"`
}

// Dir has a file for each network, which everybody may read. A file is replaced as a whole.
type Dir string

// Put writes a network.
func (d Dir) Put(s State) error {
	data, err := json.Marshal(s)
	if err == nil {
		err = atomicfile.WritePublic(filepath.Join(string(d), string(s.Name)), data)
	}
	if err != nil {
		return fmt.Errorf("write network %s: %w", s.Name, err)
	}
	return nil
}

// Drop removes a network, if it is there.
func (d Dir) Drop(n unit.Network) error {
	if err := os.Remove(filepath.Join(string(d), string(n))); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Get reads a network. The error is [fs.ErrNotExist] if the machine doesn't have it.
func (d Dir) Get(n unit.Network) (s State, err error) {
	data, err := os.ReadFile(filepath.Join(string(d), string(n)))
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		return State{}, fmt.Errorf("read network %s: %w", n, err)
	}
	return s, nil
}

// List reads all networks, in the order of their names. If some files can't be read, it returns the
// other networks together with the error.
func (d Dir) List() (all []State, err error) {
	entries, err := os.ReadDir(string(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list overlay networks: %w", err)
	}
	var unread error
	for _, e := range entries {
		if n := unit.Network(e.Name()); n.Service() != "" { // otherwise it is being written
			s, err := d.Get(n)
			if err == nil {
				all = append(all, s)
			} else if !errors.Is(err, fs.ErrNotExist) {
				unread = errors.Join(unread, err)
			}
		}
	}
	return all, unread
}

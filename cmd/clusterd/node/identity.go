package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/registry"
)

// Identity is what init or join left on this machine: which cluster it belongs
// to and where to find the others at first. It is read at every start.
type Identity struct {
	Cluster   string             `json:"cluster"`
	Machine   registry.MachineID `json:"machine"`
	Address   string             `json:"address"`
	Network   string             `json:"network,omitempty"` // the network of Address; empty: not known
	Bootstrap bool               `json:"bootstrap"`         // this machine made the cluster
	Members   int                `json:"members"`           // how many etcd members it was made for
	KeyPrefix string             `json:"keyPrefix"`         // of the cluster's records in etcd
	Gates     []string           `json:"gates,omitempty"`   // host:port, known at the time of joining
	APIs      []string           `json:"apis,omitempty"`    // host:port of control machines
	Gossip    []string           `json:"gossip,omitempty"`  // host:port
	Around    []string           `json:"around,omitempty"`  // host:port where other machines gossip; on control machines
	Sole      registry.Revision  `json:"sole,omitempty"`    // at which this machine's etcd member was added, while it is the only one
	moved     bool               // Address has changed since the last start
	Epoch     uint64             `json:"epoch,omitempty"` // of the registry, on control machines; 0: the first
}

func IdentityPath(dataDir string) string { return filepath.Join(dataDir, "identity.json") }

var errNoIdentity = errors.New("this machine belongs to no cluster; make one with clusterd init, or join one with clusterd join TOKEN")

func ReadIdentity(dataDir string) (*Identity, error) {
	path := IdentityPath(dataDir)
	src, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, errNoIdentity
	}
	if err != nil {
		return nil, fmt.Errorf("read identity: %w", err)
	}
	var id Identity
	if err := json.Unmarshal(src, &id); err != nil {
		return nil, fmt.Errorf("read identity %s: %w; restore it, or leave and join again", path, err)
	}
	return &id, nil
}

// WriteIdentity replaces the file as a whole, or leaves it as it was, also when
// the power is cut.
func WriteIdentity(dataDir string, id *Identity) error {
	src, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	path := IdentityPath(dataDir)
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	fresh := path + ".new"
	if err := writeSynced(fresh, append(src, '\n')); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	if err := os.Rename(fresh, path); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

func writeSynced(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

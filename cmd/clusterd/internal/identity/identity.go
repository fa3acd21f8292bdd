package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Identity is what init or join left on this machine: which cluster it belongs
// to and where to find the others at first. It is read at every start.
type Identity struct {
	Cluster   string             `json:"cluster"`
	Machine   registry.MachineID `json:"machine"`
	Address   string             `json:"address"`
	Private   string             `json:"private,omitempty"` // what NAT translates Address to; empty: an interface has Address
	Network   string             `json:"network,omitempty"` // the network of the ListenAddress; empty: not known
	Bootstrap bool               `json:"bootstrap"`         // this machine made the cluster
	Members   int                `json:"members"`           // how many etcd members it was made for
	KeyPrefix string             `json:"keyPrefix"`         // of the cluster's records in etcd
	Gates     []string           `json:"gates,omitempty"`   // host:port, known at the time of joining
	APIs      []string           `json:"apis,omitempty"`    // host:port of control machines
	Gossip    []string           `json:"gossip,omitempty"`  // host:port
	Around    []string           `json:"around,omitempty"`  // host:port where other machines gossip; on control machines
	Sole      registry.Revision  `json:"sole,omitempty"`    // at which this machine's etcd member was added, while it is the only one
	CopyAt    registry.MachineID `json:"copyAt,omitempty"`  // the machine that keeps a copy of the registry; on the control machine
	Moved     bool               `json:"-"`                 // Address has changed since the last start
	Epoch     uint64             `json:"epoch,omitempty"`   // of the registry, on control machines; 0: the first

	// MinVersion is the cluster's; 0: it has none. cmd/package/floor.sh reads it, too.
	MinVersion version.Number `json:"floor,omitempty"`
}

// Path is the file that holds the identity.
func Path(dataDir string) string { return filepath.Join(dataDir, "identity.json") }

var errNoIdentity = errors.New("this machine belongs to no cluster; make one with clusterd init, or join one with clusterd join TOKEN")

// Read reads the identity; it is an error if the machine belongs to no cluster.
func Read(dataDir string) (*Identity, error) {
	path := Path(dataDir)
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

// Write replaces the file as a whole, or leaves it as it was, also when the power is cut.
func Write(dataDir string, id *Identity) error {
	src, err := json.MarshalIndent(id, "", "  ")
	if err == nil {
		err = os.MkdirAll(dataDir, 0o700)
	}
	if err == nil {
		err = atomicfile.WriteSync(dataDir, Path(dataDir), append(src, '\n'))
	}
	if err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// PKI is the directory of the credentials.
func PKI(dataDir string) pki.Dir { return pki.Dir{Path: filepath.Join(dataDir, "pki")} }

// Hostname is this machine's host name; empty if it can't be read.
func Hostname() string {
	name, _ := os.Hostname() // events show the machine's id without it
	return name
}

// ReadStopped says who this machine is, if it isn't at work in its cluster.
func ReadStopped(c config.Config) (*Identity, error) {
	if os.Geteuid() != 0 {
		return nil, config.ErrNotRoot
	}
	id, err := Read(c.DataDir)
	if err == nil && c.CheckNotRunning() != nil {
		err = errors.New("clusterd runs here; stop it first: systemctl stop clusterd")
	}
	return id, err
}

// HostPort is a port at this machine's address.
func (id *Identity) HostPort(port int) string {
	return net.JoinHostPort(id.Address, strconv.Itoa(port))
}

// Store holds the identity and the credentials of a machine while clusterd runs at one address.
type Store struct {
	// Identity's Cluster, Machine, Address and KeyPrefix stay the same. Use Snapshot and Update
	// for the fields that change.
	*Identity
	DataDir     string
	PKI         pki.Dir
	Credentials *pki.Credentials

	mu sync.Mutex
}

// Open loads the credentials that belong to an identity.
func Open(dataDir string, id *Identity) (*Store, error) {
	credentials, err := PKI(dataDir).Machine()
	return &Store{Identity: id, DataDir: dataDir, PKI: PKI(dataDir), Credentials: credentials}, err
}

// Snapshot returns a copy of the identity. Its slices must not be changed.
func (s *Store) Snapshot() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.Identity
}

// Update lets change modify the identity, and writes the file if change returns true.
func (s *Store) Update(change func(*Identity) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !change(s.Identity) {
		return nil
	}
	return Write(s.DataDir, s.Identity)
}

// Dial connects to the registry through gates. The caller closes the connection.
func (s *Store) Dial(gates []string) (*etcd.Store, *etcd.Connection, error) {
	conn, err := etcd.Dial(gates, s.Credentials.ClientTLS(pki.Control))
	if err != nil {
		return nil, nil, err
	}
	return etcd.NewStore(conn, s.KeyPrefix), conn, nil
}

// Ask reads records through gates, on a connection of its own.
func (s *Store) Ask(ctx context.Context, gates []string, r registry.Range) (registry.Snapshot, error) {
	store, conn, err := s.Dial(gates)
	if err != nil {
		return registry.Snapshot{}, err
	}
	defer conn.Close()
	return store.Range(ctx, r)
}

// IsWorker reports whether a worker token has admitted this machine.
func (s *Store) IsWorker() bool { return s.Credentials.Identity().Worker }

package backends

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/service/backends/channel"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Directory says whom the [Receiver] connects to which ports. It outlasts clusterd.
//
// Each routed port has a subdirectory, with a file for each unit that serves there. So a clusterd
// that starts, and learns of its units one by one, closes no port meanwhile. A unit with ports
// that the machine lacks has one file in "units" instead.
type Directory string

// SystemDirectory is that of a real machine.
const SystemDirectory Directory = "/run/clusterd/ingress/backends"

func (d Directory) port(port uint16) string { return filepath.Join(string(d), strconv.Itoa(int(port))) }
func (d Directory) callersFile() string     { return filepath.Join(string(d), "callers.json") }

// SetPorts replaces the routed ports of a unit.
func (d Directory) SetPorts(u unit.Name, ports []uint16) error {
	var errs []error
	for _, port := range ports {
		errs = append(errs, os.MkdirAll(d.port(port), 0o700))
		errs = append(errs, os.WriteFile(filepath.Join(d.port(port), string(u)), nil, 0o600))
	}
	entries, _ := os.ReadDir(string(d)) // without the directory, no port is open
	for _, entry := range entries {
		number, err := strconv.ParseUint(entry.Name(), 10, 16)
		if port := uint16(number); err == nil && !slices.Contains(ports, port) {
			errs = append(errs, os.RemoveAll(filepath.Join(d.port(port), string(u))))
			_ = os.Remove(d.port(port)) // it fails while another unit has the port
		}
	}
	return errors.Join(errs...)
}

// Target is where a port of a unit is.
type Target struct {
	Loopback  netip.Addr `json:"loopback,omitzero"`
	Container string     `json:"container,omitempty"` // its name; with neither, the port is at the machine's address
	ID        string     `json:"id,omitempty"`        // of that container's run
}

func (d Directory) unitsDir() string { return filepath.Join(string(d), "units") }

// SetTargets replaces the ports of a unit that calls reach by its name.
func (d Directory) SetTargets(u unit.Name, targets map[uint16]Target) error {
	file := filepath.Join(d.unitsDir(), string(u))
	if len(targets) == 0 {
		return os.RemoveAll(file)
	}
	if err := os.MkdirAll(d.unitsDir(), 0o700); err != nil {
		return err
	}
	text, _ := json.Marshal(targets) // it has no type that fails
	return atomicfile.Write(file, text, 0o600)
}

// resolve returns the address of a destination. own is that of this machine.
func (d Directory) resolve(to channel.Destination, own netip.Addr) (netip.Addr, error) {
	port := to.Address.Port()
	var targets map[uint16]Target
	if to.Unit == "" && d.isRouted(port) {
		return own, nil
	}
	if text, err := os.ReadFile(filepath.Join(d.unitsDir(), filepath.Base(to.Unit))); err == nil {
		_ = json.Unmarshal(text, &targets) // a damaged file opens no port
	}
	switch target, isRouted := targets[port]; {
	case !isRouted:
		return own, fmt.Errorf("port %d of the unit's machine has no route", port)
	case target.Container != "":
		return target.containerAddress()
	default:
		return cmp.Or(target.Loopback, own), nil
	}
}

// containerAddress reads the records anew: while clusterd is stopped, the container may start again, and
// another one may get its address.
func (t Target) containerAddress() (netip.Addr, error) {
	dir, err := network.Open(network.RunDir)
	if err != nil {
		return netip.Addr{}, err
	}
	var records []network.Record
	if same := dir.Find(t.ID); same != nil {
		records = append(records, *same)
	} else if records, err = dir.Records(); err != nil {
		return netip.Addr{}, err
	}
	for _, r := range records {
		if r.Name == t.Container && !r.Pending {
			return netip.AddrFrom4([4]byte(r.Address.Bytes())), nil
		}
	}
	return netip.Addr{}, fmt.Errorf("the container %s doesn't run", t.Container)
}

// isEmpty reports whether no port is open.
func (d Directory) isEmpty() bool {
	ports, _ := filepath.Glob(filepath.Join(string(d), "*", "*")) // only a bad pattern fails
	return len(ports) == 0
}

func (d Directory) isRouted(port uint16) bool {
	_, err := os.Stat(d.port(port))
	return err == nil
}

// SetCallers notes which machines the settings of the ingress name. Their selection by metadata is
// left out: a machine declares its own.
func (d Directory) SetCallers(settings *registry.Ingress) error {
	text, _ := json.Marshal(settings.GetMachineIds()) // they are strings
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(d.callersFile(), text, 0o600)
}

// checkCaller fails for a machine that can't be an ingress machine. Until clusterd has read the
// settings after a boot, the default ones count.
func (d Directory) checkCaller(id registry.MachineID, isWorker bool) error {
	var settings registry.Ingress
	text, err := os.ReadFile(d.callersFile())
	if err == nil {
		err = json.Unmarshal(text, &settings.MachineIds)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the list of ingress machines: %w", err)
	}
	if !settings.Matches(id, isWorker, nil) {
		return errors.New("the unit's machine does not know the caller as an ingress machine")
	}
	return nil
}

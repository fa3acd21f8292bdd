package backends

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/atomicfile"
	"github.com/clusterd/clusterd/unit"
)

// Directory says whom the [Receiver] connects to which ports. It outlasts clusterd.
//
// Each routed port has a subdirectory, with a file for each unit that serves there. So a clusterd
// that starts, and learns of its units one by one, closes no port meanwhile.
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

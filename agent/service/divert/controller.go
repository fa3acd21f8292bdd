package divert

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"sync"

	machine "github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/ingress/login"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Controller is clusterd's part in the TCP routes of its machine. The zero value is ready, and is safe for
// concurrent use.
type Controller struct {
	mu           sync.Mutex
	floating     []netip.Addr
	hasSettings  bool // floating is known; until then the files of an earlier clusterd stay
	ports        ingress.TCPPorts
	hasRestarted bool
	misses       int // looks in a row at which there was an order, and no service that kept it
}

// missesMax is the number of misses after which the service is started again, and its routes count as failing.
const missesMax = 4

// SetSettings takes those of an enabled ingress.
func (k *Controller) SetSettings(settings *registry.Ingress) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.floating = nil
	k.hasSettings = true
	for _, text := range settings.GetAddresses() {
		if address, err := netip.ParsePrefix(text); err == nil { // they were checked when they were set
			k.floating = append(k.floating, address.Addr())
		}
	}
}

// Ports returns the last that the proxy has reported.
func (k *Controller) Ports() ingress.TCPPorts {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ports
}

// TellProxy is due before the proxy starts: its saved table may have a route with a login port.
func (k *Controller) TellProxy() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, err := k.tellProxy()
	return err
}

func (k *Controller) tellProxy() (login.Facts, error) {
	told := login.Read(machine.RelayDir)
	facts := login.Facts{Ports: login.Ports(os.DirFS("/")), IsDiverted: len(k.floating) > 0}
	facts.LacksRule = k.misses >= missesMax
	if !k.hasSettings {
		facts.IsDiverted = told.IsDiverted
	}
	if reflect.DeepEqual(facts, told) {
		return facts, nil
	}
	if err := facts.Write(machine.RelayDir); err != nil {
		return facts, fmt.Errorf("tell the proxy the login ports: %w", err)
	}
	return facts, nil
}

// Follow acts on a report of the proxy, and says whether that is news. Without routes it reads one file.
func (k *Controller) Follow(ports ingress.TCPPorts) (isNews bool, _ error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isNews = !reflect.DeepEqual(ports, k.ports)
	k.ports = ports
	if len(ports.Routed) == 0 {
		return isNews, k.give(nil)
	}
	facts, err := k.tellProxy()
	if err == nil && k.hasSettings {
		err = k.give(orderFor(k.floating, facts.Ports, ports.Routed))
	}
	if ports.LacksPrivilege && !k.hasRestarted { // an upgrade only reloads it
		k.hasRestarted = true
		err = errors.Join(err, service.Systemctl("--no-block", "try-restart", service.Ingress().ServiceName()))
	}
	return isNews, err
}

// orderFor trusts the proxy with the routed ports only: it can't have a machine's own address diverted.
func orderFor(floating []netip.Addr, loginPorts, routed []uint16) (o Order) {
	for _, address := range floating {
		for _, port := range loginPorts {
			if slices.Contains(routed, port) {
				o = append(o, netip.AddrPortFrom(address, port))
			}
		}
	}
	return o
}

// give hands an order to the service, and sees that it is kept.
func (k *Controller) give(o Order) error {
	k.misses++
	if len(o) == 0 || isKept() {
		k.misses = 0
	}
	if err := writeOrder(o); err != nil || k.misses == 0 || k.misses%missesMax != 0 {
		return err
	}
	return service.Systemctl("--no-block", "start", Service().TriggerName(), Service().ServiceName())
}

func writeOrder(o Order) error {
	given, err := readOrder(orderFile)
	if err == nil && slices.Equal(o, given) {
		return nil
	}
	if len(o) == 0 {
		if err := os.Remove(orderFile); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := Service().Ensure(service.Options{}); err != nil {
		return fmt.Errorf("divert %v to the proxy: %w", o, err)
	}
	text, _ := json.Marshal(o) // it has no type that fails
	return atomicfile.WritePrivate(orderFile, text)
}

package service

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The two forms of the first lines of the proxy's [Socket].
const (
	publicListeners = "ListenStream=80\nListenStream=443\n"
	localListeners  = "ListenStream=127.0.0.1:%d\nListenStream=127.0.0.1:%d\n"
)

// IngressLocalPorts returns the ports that EnsureIngress was last given; zero if there is no proxy.
func IngressLocalPorts() (ports [2]uint16) {
	text, _ := os.ReadFile(filepath.Join(UnitDir, Ingress().TriggerName())) // it may not be installed
	_, listeners, _ := strings.Cut(string(text), "[Socket]\n")
	if _, err := fmt.Sscanf(listeners, localListeners, &ports[0], &ports[1]); err != nil {
		return [2]uint16{}
	}
	return ports
}

// EnsureIngress is Ensure for the proxy, on two ports of 127.0.0.1; zero: on ports 80 and 443 of all
// addresses. A proxy that has other ports is stopped first, and keeps its state.
func EnsureIngress(o Options, localPorts [2]uint16) error {
	s := Ingress()
	if localPorts != [2]uint16{} {
		listeners := fmt.Sprintf(localListeners, localPorts[0], localPorts[1])
		s.TriggerUnit = strings.Replace(s.TriggerUnit, publicListeners, listeners, 1)
	}
	_, err := os.Stat(filepath.Join(UnitDir, s.TriggerName()))
	if err == nil && IngressLocalPorts() != localPorts {
		// If the new ports fail, the marker must not say that the earlier ones are still served.
		if err := os.RemoveAll(filepath.Join(UnitDir, s.Name+".known")); err != nil {
			return err
		}
		if err := Systemctl("stop", s.TriggerName(), s.ServiceName()); err != nil {
			return err
		}
	}
	return s.Ensure(o)
}

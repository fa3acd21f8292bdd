package hook

import (
	"fmt"
	"strings"
)

// Ports is a list of ports that can be compared. Each stands between two spaces.
type Ports string

// PortsOf makes the list.
func PortsOf(numbers []uint32) (list Ports) {
	for _, number := range numbers {
		list += Ports(fmt.Sprintf(" %d ", number))
	}
	return list
}

// Has reports whether a port is in the list.
func (p Ports) Has(port uint16) bool { return strings.Contains(string(p), fmt.Sprintf(" %d ", port)) }

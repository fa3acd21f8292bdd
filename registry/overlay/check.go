package overlay

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Path is what one machine finds when it probes the tunnel to another.
type Path struct {
	To        registry.MachineID `json:"to"`
	Hostname  string             `json:"hostname"`
	Handshake time.Time          `json:"handshake,omitzero"`     // the latest; zero: there was none
	RoundTrip time.Duration      `json:"round_trip_ns,omitzero"` // zero: no answer
	MTU       int                `json:"mtu,omitzero"`           // of the largest packet that got through the tunnel
	Problem   string             `json:"problem,omitempty"`
	Fix       string             `json:"fix,omitempty"`
}

package api

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Usage is what a machine's units use, and what it has. CPU times count from an arbitrary
// moment, so two answers are needed to tell how much was used between them.
type Usage struct {
	Machine  registry.MachineID `json:"machine"`
	Hostname string             `json:"hostname,omitempty"`
	Error    string             `json:"error,omitempty"` // why the machine didn't answer; the rest is then not known

	Uptime      time.Duration `json:"uptimeNanoseconds,omitempty"` // of the machine, when it answered
	CPUs        int           `json:"cpus,omitempty"`
	CPU         time.Duration `json:"cpuNanoseconds,omitempty"` // of everything on it
	Memory      uint64        `json:"memoryBytes,omitempty"`
	MemoryTotal uint64        `json:"memoryTotalBytes,omitempty"`
	Units       []UnitUsage   `json:"units,omitempty"` // by name
}

// UnitUsage is what the processes of a unit use on one machine.
type UnitUsage struct {
	Unit     unit.Name     `json:"unit"`
	CPU      time.Duration `json:"cpuNanoseconds"`
	Memory   uint64        `json:"memoryBytes"`
	Tasks    int           `json:"tasks"`
	Restarts uint32        `json:"restarts"` // by systemd itself, since it was started
}

// Usage asks all machines that are alive, by id.
func (c *Client) Usage(ctx context.Context) ([]Usage, error) {
	return UsageCall.Do(ctx, c, None{})
}

// LocalUsage is that of the machine the client is connected to.
func (c *Client) LocalUsage(ctx context.Context) (Usage, error) {
	return LocalUsageCall.Do(ctx, c, None{})
}

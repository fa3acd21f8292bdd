package api

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// RebootRequest asks that machines be rebooted one after the other, in this order.
type RebootRequest struct {
	Machines []apitypes.MachineID `json:"machines"`
}

// Reboot is a machine's pending reboot. It is removed when the machine is back and its
// units are healthy.
type Reboot struct {
	Phase   string    `json:"phase"`            // waiting, leaving, down, back
	Failed  string    `json:"failed,omitempty"` // why nothing more is done about it
	Who     string    `json:"who,omitempty"`
	Ordered time.Time `json:"ordered"`
}

// The words of Reboot.Phase.
const (
	RebootWaiting = "waiting" // for its turn
	RebootLeaving = "leaving" // units leave the machine
	RebootDown    = "down"    // the machine was told to reboot
	RebootBack    = "back"    // it is back, its units not yet
)

// Reboot asks that machines be rebooted. The engine does it, whatever becomes of the client.
func (c *Client) Reboot(ctx context.Context, r RebootRequest) error {
	return RebootCall.Send(ctx, c, r)
}

// DryRunReboot makes all the checks of Reboot, returns the same errors, and changes nothing.
func (c *Client) DryRunReboot(ctx context.Context, r RebootRequest) error {
	return DryRunRebootCall.Send(ctx, c, r)
}

// CancelReboots cancels all reboots, except that of a machine that was already told to reboot.
func (c *Client) CancelReboots(ctx context.Context) error {
	return CancelRebootsCall.Send(ctx, c, None{})
}

// Usage is what a machine's units use, and what it has. CPU times count from an arbitrary
// moment, so two answers are needed to tell how much was used between them.
type Usage struct {
	Machine  apitypes.MachineID `json:"machine"`
	Hostname string             `json:"hostname,omitempty"`
	Error    string             `json:"error,omitempty"` // why the machine didn't answer; the rest is then not known

	Uptime      time.Duration `json:"uptimeNanoseconds,omitempty"` // of the machine, when it answered
	CPUs        int           `json:"cpus,omitempty"`
	CPU         time.Duration `json:"cpuNanoseconds,omitempty"` // of everything on it
	Memory      uint64        `json:"memoryBytes,omitempty"`
	MemoryTotal uint64        `json:"memoryTotalBytes,omitempty"`
	Units       []UnitUsage   `json:"units,omitempty"` // by name
	Disks       []DiskUsage   `json:"disks,omitempty"` // that hold the system, the registry, images or volumes
}

// DiskUsage is how full a file system is, as df counts it.
type DiskUsage struct {
	Dir  string `json:"dir"` // a directory on it
	Used uint64 `json:"usedBytes"`
	Free uint64 `json:"freeBytes"`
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

package node

import (
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/agent/machine/journalcopy"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// copyJournal keeps this machine's last lines on another machine.
func (d *daemon) copyJournal(ctx context.Context) {
	tools := d.driver.Tools()
	sender := journalcopy.Sender{Config: journalcopy.Config{
		Hostname: identity.Hostname(), Journal: d.events.Entries, Stamp: journalcopy.Stamp, Log: d.log,
		Units:   func() []unit.Name { return slices.Collect(maps.Keys(tools.Restarts())) },
		Control: func() bool { return d.engine.Load() != nil },
		Alone:   func() bool { return len(d.gossip.Members()) < 2 },
		Boot: func(m registry.MachineID) string {
			if state := d.gossip.State(m); state != gossip.Alive && state != gossip.Suspect {
				return ""
			}
			return d.gossip.Boot(m)
		},
		LogHosts: func(ctx context.Context) (monitorcalls.LogHosts, error) {
			return identity.CallControl(ctx, d.certificates, monitorcalls.LogHostsCall, api.None{})
		},
		Send: func(ctx context.Context, k monitorcalls.LogHost,
			batch monitorcalls.JournalBatch) (monitorcalls.JournalReceipt, error) {
			client, err := d.server.Peers.Client(k.Machine, k.API)
			if err != nil {
				return monitorcalls.JournalReceipt{}, err
			}
			return rpc.Do(ctx, client, monitorcalls.KeepJournalCall, batch)
		},
	}}
	sender.Run(ctx)
}

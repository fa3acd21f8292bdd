package node

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine/reach"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	measured "github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// pathFaults keeps the results of measuring this machine's network paths. It gives them to the agent of each
// role, and saves the faults for a restart of clusterd.
type pathFaults struct {
	runDir string
	agent  *atomic.Pointer[agent.Agent] // of the machine's present role
	log    *slog.Logger

	monitor  atomic.Pointer[reach.Monitor]
	firewall atomic.Int32 // a registry.Firewall
	faults   atomic.Pointer[[]*registry.PathFault]
}

// pathFaultsFile, in RunDir, keeps a restart of clusterd from ending the faults for some seconds.
const pathFaultsFile = "paths.json"

func (p *pathFaults) saved() (faults []api.PathFault) {
	text, err := os.ReadFile(filepath.Join(p.runDir, pathFaultsFile))
	if err != nil || json.Unmarshal(text, &faults) != nil {
		return nil // the first measurement finds them again
	}
	return faults
}

// hint tells the monitor that the paths may have changed.
func (p *pathFaults) hint() {
	if m := p.monitor.Load(); m != nil { // gossip begins first
		m.Hint()
	}
}

func (p *pathFaults) set(faults []api.PathFault) {
	text, _ := json.Marshal(faults) // they are strings
	if err := atomicfile.Write(filepath.Join(p.runDir, pathFaultsFile), text, 0o600); err != nil {
		p.log.Warn("closed network paths not saved for a restart", "error", err)
	}
	var records []*registry.PathFault
	for _, f := range faults {
		records = append(records, &registry.PathFault{Kind: f.Kind, What: f.What, Fix: f.Fix})
	}
	p.faults.Store(&records)
	p.report()
}

func (p *pathFaults) noteFirewall(report measured.Report) {
	firewall := registry.Firewall_FIREWALL_ADMITS
	if report.DeniesByDefault {
		firewall = registry.Firewall_FIREWALL_DENIES
	}
	if p.firewall.Swap(int32(firewall)) != int32(firewall) {
		p.report()
	}
}

func (p *pathFaults) report() {
	a := p.agent.Load()
	if a == nil {
		return
	}
	a.SetFirewall(registry.Firewall(p.firewall.Load()))
	if faults := p.faults.Load(); faults != nil {
		a.SetPathFaults(*faults)
	}
}

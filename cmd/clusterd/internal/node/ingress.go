package node

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/ingress/routed"
	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/ingress/installer"
	"github.com/clusterd/clusterd/agent/ingress/relay"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	calls "github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/pki"
)

// newInstaller makes what keeps this machine's proxy. It needs id and peers.
func (d *daemon) newInstaller() *installer.Installer {
	return installer.New(installer.Config{
		Cluster: d.id.Cluster, Machine: d.id.Machine, Worker: d.id.IsWorker(), File: filepath.Join(d.DataDir, ingress.SelectedFile), Log: d.log,
		RunDir: d.RunDir, State: ingress.StateDir, Install: d.proxyHost.install, Remove: d.proxyHost.remove,
		SetCallers: d.proxyHost.setCallers,
		Restore: func(ctx context.Context, saved calls.SavedChange) error {
			_, err := identity.CallControl(ctx, d.certificates, calls.RestoreCall, saved)
			return err
		},
		Relay: func(ctx context.Context) error {
			r := &relay.Relay{Endpoints: d.controls.endpoints, TLS: d.id.Credentials.ClientTLS(pki.Control)}
			return r.Serve(ctx, filepath.Join(ingress.RelayDir, ingress.RelaySocket))
		},
	})
}

func (d *daemon) cutOffFile() own.CutOffFile {
	return own.CutOffFile(filepath.Join(d.RunDir, "cut-off"))
}

func (d *daemon) reportFaults() {
	if a := d.agent.Load(); a != nil {
		a.ReportFaults()
	}
}

// faults are the facts that say what is wrong on this machine.
func (d *daemon) faults() map[string]string {
	facts := map[string]string{}
	if dead := d.noCarrier.Load(); dead != nil && len(*dead) > 0 {
		facts[registry.FactNoCarrier] = strings.Join(*dead, " ")
	}
	if links := d.links.Load(); links != nil {
		facts[provider.FactLinks] = *links
	}
	if failed := d.failedServices.Load(); failed != nil && len(*failed) > 0 {
		facts[registry.FactFailedServices] = failed.String()
	}
	d.addExpiry(facts)
	d.assigned.AddTo(facts)
	d.proxy.AddFaults(facts)
	if patterns := d.trust.Kept(); patterns != "" {
		facts[registry.FactKeptRules] = patterns
	}
	return facts
}

// hostsServices says whether systemd has started clusterd: as in ensureServices, another starts no services.
func hostsServices() bool { return os.Getenv("NOTIFY_SOCKET") != "" }

func (d *daemon) routedHook(env hook.Env) *routed.Hook {
	address, _ := netip.ParseAddr(d.id.Address) // with a host name, only ports on all addresses count
	config := routed.OnThisMachine(address, d.containers, d.log)
	config.BehindNAT = d.id.Private != ""
	if hostsServices() {
		config.Receiver = routed.Receiver{Install: d.proxyHost.installReceiver, SetPorts: backends.SystemDirectory.SetPorts}
		config.Receiver.SetTargets = backends.SystemDirectory.SetTargets
		config.Closer = routed.Closer{Directory: closed.SystemDirectory, Apply: closed.Apply}
	}
	return routed.New(env, config, routed.Controls{
		Endpoints: func() []string {
			if d.proxy.Disabled() {
				return nil
			}
			return d.controls.endpoints()
		},
		Drain: d.controls.drainAt,
	})
}

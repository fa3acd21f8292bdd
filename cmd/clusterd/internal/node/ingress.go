package node

import (
	"context"
	"errors"
	"hash/crc32"
	"iter"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/ingress/routed"
	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/ingress/installer"
	"github.com/clusterd/clusterd/agent/ingress/relay"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/agent/service/confirmrelay"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	calls "github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// newInstaller makes what keeps this machine's proxy. It needs id and peers.
func (d *daemon) newInstaller() *installer.Installer {
	return installer.New(installer.Config{
		Cluster: d.id.Cluster, Machine: d.id.Machine, Worker: d.id.IsWorker(), File: filepath.Join(d.DataDir, ingress.SelectedFile), Log: d.log,
		RunDir: d.RunDir, State: ingress.StateDir, Install: d.installProxy, Remove: d.removeProxy,
		SetCallers: d.setCallers,
		Restore: func(ctx context.Context, saved calls.SavedChange) error {
			_, err := identity.CallControl(ctx, d.certificates, calls.RestoreCall, saved)
			return err
		},
		Relay: func(ctx context.Context) error {
			r := &relay.Relay{Endpoints: d.controlEndpoints, TLS: d.id.Credentials.ClientTLS(pki.Control)}
			return r.Serve(ctx, filepath.Join(ingress.RelayDir, ingress.RelaySocket))
		},
	})
}

func (d *daemon) watchProxy(ctx context.Context) {
	local := ingress.Local()
	defer local.Proxy.Close()
	var logged string
	inspect := func(ctx context.Context) calls.Proxy {
		proxy := local.Inspect(ctx)
		if proxy.Fault() != "" { // a proxy that restarts keeps its ports
			return proxy
		}
		isNews, err := d.tcpRoutes.Follow(proxy.Status.TCP)
		if isNews {
			d.hintPaths()
		}
		if err != nil && err.Error() != logged {
			logged = err.Error()
			d.log.Warn("the ports of TCP routes are not in their desired state; clusterd keeps trying", "error", err)
		}
		return proxy
	}
	d.proxy.WatchProxy(ctx, inspect, d.reportFaults)
}

func (d *daemon) removeProxy() error {
	if err := service.Ingress().Remove(); err != nil {
		return err
	}
	_, err := d.tcpRoutes.Follow(calls.TCPPorts{})
	return err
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

func (d *daemon) installProxy(ports registry.IngressPorts) error {
	self, err := os.Executable()
	if err == nil {
		err = d.prepareIngressDir()
	}
	if err == nil {
		err = d.tcpRoutes.TellProxy()
	}
	if err != nil {
		return err
	}
	program := filepath.Join(filepath.Dir(self), service.IngressProgram)
	return service.EnsureIngress(service.Options{Program: program}, ports)
}

func (d *daemon) prepareIngressDir() error {
	if err := relay.MakeDir(ingress.RelayDir); err != nil {
		return err
	}
	return confirmrelay.LinkPKI(ingress.PKILink, identity.PKI(d.DataDir))
}

// hostsServices says whether systemd has started clusterd: as in ensureServices, another starts no services.
func hostsServices() bool { return os.Getenv("NOTIFY_SOCKET") != "" }

func (d *daemon) setCallers(settings *registry.Ingress) error {
	if !hostsServices() {
		return nil
	}
	d.tcpRoutes.SetSettings(settings)
	defer d.hintPaths()
	return errors.Join(d.installReceiver(), backends.SystemDirectory.SetCallers(settings))
}

func (d *daemon) installReceiver() error {
	if err := d.prepareIngressDir(); err != nil {
		return err
	}
	return backends.ReceiverService().Ensure(service.Options{})
}

// controlEndpoints lists the control machines' APIs. A control machine begins with itself, and
// the other machines spread evenly.
func (d *daemon) controlEndpoints() (endpoints []string) {
	apis := slices.Sorted(slices.Values(d.peers.APIs()))
	if id := d.id.Snapshot(); len(apis) == 0 && id.HasMember(d.Config) { // in a new cluster's first second
		apis = []string{d.id.HostPort(d.APIPort)}
	}
	first := slices.Index(apis, d.id.HostPort(d.APIPort))
	if first < 0 {
		first = int(crc32.ChecksumIEEE([]byte(d.id.Machine)) >> 16)
	}
	for i := range apis {
		endpoints = append(endpoints, "https://"+apis[(first+i)%len(apis)])
	}
	return endpoints
}

func (d *daemon) routedHook(env hook.Env) *routed.Hook {
	address, _ := netip.ParseAddr(d.id.Address) // with a host name, only ports on all addresses count
	config := routed.OnThisMachine(address, d.containers, d.log)
	config.BehindNAT = d.id.Private != ""
	if hostsServices() {
		config.Receiver = routed.Receiver{Install: d.installReceiver, SetPorts: backends.SystemDirectory.SetPorts}
		config.Receiver.SetTargets = backends.SystemDirectory.SetTargets
		config.Closer = routed.Closer{Directory: closed.SystemDirectory, Apply: closed.Apply}
	}
	return routed.New(env, config, routed.Controls{
		Endpoints: func() []string {
			if d.proxy.Disabled() {
				return nil
			}
			return d.controlEndpoints()
		},
		Drain: d.drainAt,
	})
}

func (d *daemon) drainAt(ctx context.Context, endpoint string, u unit.Name) iter.Seq2[calls.Drain, error] {
	return func(yield func(calls.Drain, error) bool) {
		client, err := api.Dial(endpoint, d.id.Credentials.ClientTLS(pki.Control))
		if err != nil {
			yield(calls.Drain{}, err)
			return
		}
		defer client.Close()
		rpc.Lines(ctx, client, rpc.At(calls.DrainCall, string(u)), api.None{}, "drain "+string(u))(yield)
	}
}

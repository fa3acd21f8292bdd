package ingresscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/textfile"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// directoryOf returns the URL of an ACME server that has a short name, and any other text as it is.
func directoryOf(name string) string {
	return cmp.Or(map[string]string{
		"letsencrypt":         "https://acme-v02.api.letsencrypt.org/directory",
		"letsencrypt-staging": "https://acme-staging-v02.api.letsencrypt.org/directory",
	}[name], name)
}

// enableFlags are the settings as they were typed.
type enableFlags struct {
	resolveInside, localPorts       []string
	machines, acme, email, acmeRoot string
	addresses, trustedProxies       []string
	provider                        floating.Provider
	dns01                           dns01Flags
}

func newEnable(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "enable",
		Short: "Serve the routes of units on ports 80 and 443",
		Long: `Serve the routes of units on ports 80 and 443 of all machines, or of those that --machines selects.
These machines hold all certificates, and join all networks that have routes. Only admins may do this.

With --acme you accept that CA's terms of service. Without it, the cluster's own CA
signs the certificates, and nothing outside is contacted; clusterctl ingress ca prints its root.

Run the command again to change a setting. A flag that you leave out keeps its value, and an empty
one, such as --address=, clears it.`,
		Example: `  clusterctl ingress enable
  clusterctl ingress enable --machines m1,m2 --address 192.0.2.10/24
  clusterctl ingress enable --acme letsencrypt --email ops@example.org
  clusterctl ingress enable --acme-dns cloudflare --acme-dns-secret dns --acme-dns-domains '*.preview.example.org'`,
		Args: cli.CheckArgs(cobra.NoArgs),
	}
	var typed enableFlags
	flags := cmd.Flags()
	flags.StringVar(&typed.machines, "machines", "", "the ingress machines: names such as m1,m2, or metadata such as role=edge (default all but workers)")
	flags.StringVar(&typed.acme, "acme", "", "where certificates come from: letsencrypt, letsencrypt-staging, or the URL of an ACME directory")
	flags.StringVar(&typed.email, "email", "", "contact address of the ACME account")
	flags.StringVar(&typed.acmeRoot, "acme-root", "", "PEM file with the root of a private ACME server's own certificate")
	typed.dns01.addTo(flags)
	flags.StringSliceVar(&typed.resolveInside, "resolve-inside", nil, "routed name that leads containers to the ingress even if outside DNS has it; also *.example.org or *; may be repeated")
	flags.StringSliceVar(&typed.addresses, "address", nil, "floating address with its prefix length, such as 192.0.2.10/24; may be repeated")
	flags.StringVar(&typed.provider.Link, "address-link", "", "link for the floating addresses, such as eth0; they may then lie outside the machines' networks")
	flags.StringVar(&typed.provider.Command, "address-command", "", "program on the machines that tells the hosting provider where an address is; it runs as root")
	flags.StringVar(&typed.provider.Secret, "address-secret", "", "name of the secret that this program gets, such as the provider's token")
	flags.StringSliceVar(&typed.trustedProxies, "trusted-proxy", nil, "address or network of a proxy in front, whose forwarding headers count; may be repeated")
	flags.StringSliceVar(&typed.localPorts, "local-ports", nil, "HTTP and HTTPS ports on 127.0.0.1, such as 7080,7443, for a web server in front that keeps ports 80 and 443")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		state, err := rpc.Do(cmd.Context(), client, ingress.ShowCall, api.None{})
		if err == nil {
			err = typed.applyTo(&state.Settings, flags)
		}
		if err == nil {
			state, err = rpc.Do(cmd.Context(), client, ingress.EnableCall, state.Settings)
		}
		if err != nil {
			return fmt.Errorf("ingress enable: %w", err)
		}
		p.Report.Changed(cli.Change{Kind: "ingress", Action: "enable"})
		p.Report.Set(stateResult{Ingress: state})
		fmt.Fprintln(p.Stdout, "Ingress enabled on", hostsOf(state))
		fmt.Fprintln(p.Stdout, "These machines will hold all certificates, and join all networks that have routes.")
		printSettings(p.Stdout, state.Settings)
		p.WarnEach(state.Warnings)
		adviseRecords(cmd.Context(), p, client, state)
		if warnings, started := awaitStart(cmd.Context(), client); !started {
			p.WarnEach(slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(state.Warnings, w) }))
			p.WarnEach([]string{"the ingress does not serve everywhere yet; see clusterctl ingress show"})
		}
		return nil
	})
	return cmd
}

// startWait is how long enable waits for the proxies and the address.
const startWait = 15 * time.Second

// awaitStart doesn't wait for machines that give no answer.
func awaitStart(ctx context.Context, client *api.Client) (warnings []string, started bool) {
	ctx, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	for {
		state, err := rpc.Do(ctx, client, rpc.With(ingress.ShowCall, "probe", "yes"), api.None{})
		if err == nil {
			warnings = state.Warnings
		}
		if err == nil && hasStarted(state) {
			return warnings, true
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return warnings, false
		}
	}
}

// hasStarted doesn't trust a stale state, which may be from before the change.
func hasStarted(state ingress.State) bool {
	lacksHolder := len(state.Settings.Addresses) > 0 && state.Holder.Machine == "" || state.Unconfirmed
	return state.Stale == 0 && !slices.ContainsFunc(state.Machines, func(m ingress.Machine) bool {
		return m.Starting || m.Serving && lacksHolder
	})
}

// applyTo changes the settings whose flags were given.
func (f enableFlags) applyTo(s *ingress.Settings, given *pflag.FlagSet) (err error) {
	switch {
	case !given.Changed("machines"):
	case strings.ContainsAny(f.machines, "=<>!("):
		s.Machines, s.Metadata = nil, f.machines
	default:
		s.Machines, s.Metadata = strings.Fields(strings.ReplaceAll(f.machines, ",", " ")), ""
	}
	if given.Changed("acme") {
		if s.ACME.Directory = directoryOf(f.acme); f.acme == "" {
			s.ACME = ingress.ACME{}
		} else if s.ACME.Directory != f.acme {
			s.ACME.Roots = "" // they were another server's
		}
	}
	if given.Changed("resolve-inside") {
		s.ResolveInside = append([]string{}, f.resolveInside...)
	}
	if given.Changed("email") {
		s.ACME.Email = f.email
	}
	if given.Changed("acme-root") {
		if s.ACME.Roots, err = readRoots(f.acmeRoot); err != nil {
			return err
		}
	}
	if given.Changed("address") {
		if s.Addresses, err = parseAll("address", f.addresses, floating.Parse); err != nil {
			return err
		}
	}
	if given.Changed("local-ports") {
		s.LocalPorts, err = parsePorts(f.localPorts)
		if err != nil {
			return err
		}
	}
	s.DNS01 = f.dns01.changed(s.DNS01, given)
	s.Provider = f.changedProvider(s.Provider, given)
	if given.Changed("trusted-proxy") {
		s.TrustedProxies, err = parseAll("trusted-proxy", f.trustedProxies, parseNetwork)
	}
	return err
}

// changedProvider returns nil, which keeps the settings, if none of their flags was given.
func (f enableFlags) changedProvider(was *floating.Provider, given *pflag.FlagSet) (changed *floating.Provider) {
	next := cmp.Or(was, &floating.Provider{})
	if given.Changed("address-link") {
		next.Link, changed = f.provider.Link, next
	}
	if given.Changed("address-command") {
		next.Command, changed = f.provider.Command, next
	}
	if given.Changed("address-secret") {
		next.Secret, changed = f.provider.Secret, next
	}
	return changed
}

// parsePorts never returns nil, which would keep the present ports.
func parsePorts(texts []string) ([]uint16, error) {
	ports := []uint16{}
	for _, text := range texts {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return ports, cli.UsageError("--local-ports: %q is not a port; write two, as in 7080,7443", text)
		}
		ports = append(ports, uint16(port))
	}
	return ports, nil
}

func readRoots(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	roots, err := os.ReadFile(path)
	if err != nil {
		return "", cli.UsageError("--acme-root: %v", err)
	}
	if len(roots) == 0 {
		return "", cli.UsageError("--acme-root: %s is empty; it takes a certificate in PEM", path)
	}
	return string(textfile.Decode(roots)), nil
}

func parseAll(flag string, texts []string, parse func(string) (netip.Prefix, error)) (all []netip.Prefix, err error) {
	for _, text := range texts {
		p, err := parse(text)
		if err != nil {
			return nil, cli.UsageError("--%s=%q: %v; write it as 192.0.2.10/24", flag, text, err)
		}
		all = append(all, p)
	}
	return all, nil
}

// parseNetwork reads a network, or one address.
func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()), nil
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return p, errors.New("it is neither an IP address nor a network")
	}
	return p, nil
}

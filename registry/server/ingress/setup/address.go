package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// addressHeader begins the file of [unit.IngressAddress], and tells it from an operator's own unit.
const addressHeader = "# Written by clusterctl ingress enable.\n"

// addressFile is the file of [unit.IngressAddress]. It has no process. Placement keeps it on
// ingress machines.
func addressFile(r *registry.Ingress) []byte {
	return fmt.Appendf(nil, `%s[Unit]
Description=Floating address of the ingress

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true

[X-Cluster]
Address=%s
%sPriority=1000
UpdateSettle=1s
`, addressHeader, strings.Join(r.Addresses, " "), providerLines(r))
}

// inAddressFile begins a refusal of that file, which the operator has not written.
var inAddressFile = lazy.Regexp("^" + regexp.QuoteMeta(string(unit.IngressAddress)) + ":[0-9]+:")

// setAddressUnit starts, changes or destroys the unit that has the floating addresses.
func (h handlers) setAddressUnit(r *handler.Request, p *status.Snapshot, next *registry.Ingress) error {
	has := registry.Lookup[registry.Unit](p.View, registry.UnitKey(unit.IngressAddress))
	text, _ := p.View.Get(registry.FileKey(unit.Hash(has.GetFile())))
	ours := has.GetSet() == "" && bytes.HasPrefix(text.Value, []byte(addressHeader))
	a := api.Apply{Changes: []api.Change{{Name: unit.IngressAddress, Target: api.TargetGone}}, Why: calls.ReasonOf(r.Header)}
	switch {
	case len(next.GetAddresses()) == 0 && !ours:
		return nil
	case has != nil && !ours:
		return api.Conflict("the unit %s is not the ingress's own, which needs that name; destroy it, or give it another name", unit.IngressAddress)
	case len(next.GetAddresses()) > 0:
		file := addressFile(next)
		hash := unit.HashOf(file)
		a.Files = map[unit.Hash][]byte{hash: file}
		a.Changes[0] = api.Change{Name: unit.IngressAddress, File: hash, Replace: true, Target: api.TargetLaunched}
	}
	_, err := h.apply(r, a)
	if refusal, ok := errors.AsType[*api.Problem](err); ok {
		refusal.Message = inAddressFile().ReplaceAllLiteralString(refusal.Message, "--address:")
		refusal.Message = strings.Replace(refusal.Message, "AddressLink=", "--address-link", 1)
	}
	return err
}

// holderOf returns the live machine that has the addresses of the ingress; zero: none.
func holderOf(p *status.Snapshot, r *registry.Ingress) api.MachineName {
	u, _ := unitstatus.Of(p).Get(unit.IngressAddress)
	for _, s := range u.States {
		if len(r.GetAddresses()) > 0 && s.Assigned == api.TargetLaunched && s.Active == "active" && p.Machine(s.Machine).Reachable() {
			return api.MachineName{Machine: s.Machine, Hostname: s.Hostname}
		}
	}
	return api.MachineName{}
}

// checkHolder refuses to leave out the machine that has an address which is to stay. It would lose
// its routes and networks before the address has moved, and fail the requests in between.
func checkHolder(before, next *ingress.State) error {
	holder := before.Holder
	isHolder := func(m ingress.Machine) bool { return m.Machine == holder.Machine }
	stays := slices.ContainsFunc(next.Settings.Addresses, func(a netip.Prefix) bool { return slices.Contains(before.Settings.Addresses, a) })
	if !stays || !slices.ContainsFunc(before.Machines, isHolder) || slices.ContainsFunc(next.Machines, isHolder) {
		return nil
	}
	to, first := next.Machines[0].Hostname, "select both "+holder.Hostname+" and "+next.Machines[0].Hostname+" for now, and then "
	for _, m := range slices.Backward(next.Machines) {
		if slices.ContainsFunc(before.Machines, func(was ingress.Machine) bool { return was.Machine == m.Machine }) {
			to, first = m.Hostname, ""
		}
	}
	return api.Conflict("%s has the address of the ingress, and requests would fail if it were left out; %smove the address away: clusterctl move ingress-address %s", holder.Hostname, first, to)
}

// holderWait bounds what the address adds to the time of a status.
const holderWait = time.Second

// AddressProblems returns a function that says why nothing answers at the addresses of the ingress.
// It leaves out the problems that their unit and its machine have anyway.
func AddressProblems(e *control.Env, remote *control.Remote, local ingress.Local) func(context.Context, *status.Snapshot) []ingress.Problem {
	h := handlers{Env: e, remote: remote, local: local}
	problem := func(sentence string) []ingress.Problem {
		text, fix, _ := strings.Cut(sentence, "; ")
		kind := ingress.ProblemIngress + " address"
		return []ingress.Problem{{Kind: kind, About: "ingress", Text: text, Fix: fix, Unusable: true}}
	}
	return func(ctx context.Context, p *status.Snapshot) []ingress.Problem {
		record := recordOf(p)
		if len(record.GetAddresses()) == 0 {
			return nil
		}
		if registry.Lookup[registry.Unit](p.View, registry.UnitKey(unit.IngressAddress)).GetTarget() != registry.Target_LAUNCHED {
			return problem("no machine has its address, because ingress-address was stopped or destroyed; clusterctl ingress enable")
		}
		holder := holderOf(p, record)
		if holder.Machine == "" {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, holderWait)
		defer cancel()
		if a := h.ask(ctx, p, []ingress.Machine{{MachineName: holder}})[0]; ctx.Err() == nil && a.err == nil && a.Status == nil {
			return problem(holder.Hostname + " has its address, but " + a.Fault().Explain(holder.Hostname))
		}
		return nil
	}
}

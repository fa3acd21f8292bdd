package routes

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// edition is one table. It is never changed, and shares the hosts that have not changed with the
// edition before it.
type edition struct {
	table   ingress.Table
	encoded [][]byte      // each of the table's hosts
	hosts   func() []byte // all of them, joined when the first follower needs that
}

// settingsIn returns a table without hosts and revision.
func settingsIn(view registry.View) ingress.Table {
	r := registry.Lookup[registry.Ingress](view, registry.IngressKey)
	t := ingress.Table{Epoch: registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch()}
	t.GuardEpoch = max(t.Epoch, 1)
	if r.GetAcmeDirectory() != "" {
		t.ACME = ingress.ACME{Directory: r.GetAcmeDirectory(), Email: r.GetAcmeEmail(), Roots: r.GetAcmeRoots()}
	}
	t.DNS01 = ingress.DNS01Of(r)
	if name := r.GetDnsSecret(); name != "" {
		t.DNS01Revision = registry.CurrentRevision(registry.Lookup[registry.Secret](view, registry.SecretKey(name)))
	}
	for _, text := range r.GetTrustedProxies() {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			t.TrustedProxies = append(t.TrustedProxies, prefix)
		}
	}
	slices.SortFunc(t.TrustedProxies, netip.Prefix.Compare)
	return t
}

// next returns the edition of a view in which some hosts have changed; e itself if nothing has.
// e may be nil. newMachines says that the addresses of machines may have changed.
func (e *edition) next(view registry.View, changed []*host, newMachines bool) *edition {
	n := &edition{table: settingsIn(view)}
	if e == nil || newMachines {
		n.table.Machines = inside.MachineAddresses(view)
	} else {
		n.table.Machines = e.table.Machines
	}
	n.table.Revision, n.table.Hosts = int64(view.Revision()), []ingress.Host{}
	if e != nil {
		sameProxies := slices.Equal(e.table.TrustedProxies, n.table.TrustedProxies)
		sameCallers := sameProxies && slices.Equal(e.table.Machines, n.table.Machines)
		sameSettings := e.table.Epoch == n.table.Epoch && e.table.ACME == n.table.ACME && sameCallers
		sameDNS01 := e.table.DNS01.Equal(n.table.DNS01) && e.table.DNS01Revision == n.table.DNS01Revision
		if len(changed) == 0 && sameSettings && sameDNS01 {
			return e
		}
		n.table.Hosts, n.encoded = slices.Clone(e.table.Hosts), slices.Clone(e.encoded)
		n.table.TCP = slices.Clone(e.table.TCP)
	}
	slices.SortFunc(changed, func(a, b *host) int { return cmp.Compare(a.name, b.name) })
	for _, h := range changed {
		n.put(h)
	}
	n.hosts = sync.OnceValue(func() []byte { return bytes.Join(n.encoded, []byte(",")) })
	return n
}

// putPort is put for a TCP route. There are few, so they are encoded with the table's settings.
func (e *edition) putPort(h *host) {
	e.table.TCP = slices.DeleteFunc(e.table.TCP, func(old ingress.Host) bool { return old.Name == h.name })
	if h.encoded != nil {
		e.table.TCP = append(e.table.TCP, ingress.Host{Name: h.name, Routes: h.entry.Routes})
		slices.SortFunc(e.table.TCP, func(a, b ingress.Host) int { return cmp.Compare(a.Name, b.Name) })
	}
}

func (e *edition) put(h *host) {
	if h.name.IsTCP() {
		e.putPort(h)
		return
	}
	i, found := slices.BinarySearchFunc(e.table.Hosts, h.name, func(h ingress.Host, name route.Host) int { return cmp.Compare(h.Name, name) })
	switch {
	case !found:
		e.table.Hosts, e.encoded = slices.Insert(e.table.Hosts, i, h.entry), slices.Insert(e.encoded, i, h.encoded)
	case h.encoded == nil:
		e.table.Hosts, e.encoded = slices.Delete(e.table.Hosts, i, i+1), slices.Delete(e.encoded, i, i+1)
	default:
		e.table.Hosts[i], e.encoded[i] = h.entry, h.encoded
	}
}

// line returns the table as a line of JSON in pieces, with at least this revision.
func (e *edition) line(floor registry.Revision) [][]byte {
	t := e.table
	t.Revision, t.Hosts = max(t.Revision, int64(floor)), nil
	text, _ := json.Marshal(t)                               // it always has a JSON form
	head, tail, _ := bytes.Cut(text, []byte(`"hosts":null`)) // inside a string, quotes are escaped
	return [][]byte{slices.Concat(head, []byte(`"hosts":[`)), e.hosts(), slices.Concat([]byte("]"), tail, []byte("\n"))}
}

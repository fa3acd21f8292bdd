package certificates

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/signing"
)

const (
	// UnusedMax is how many certificates are kept that no route asks for.
	UnusedMax = 2000
	sweepTime = time.Hour
)

// planSweep deletes the records that no route asks for, once their certificates have expired. Until
// then a route that comes back costs no order. Beyond UnusedMax, those go that expire first.
func planSweep(r *Reader) (preconditions []registry.Precondition, ops []registry.Op, _ error) {
	type record struct {
		key       string
		endUnixMs int64
	}
	var unused []record
	for rec := range r.view.Range(registry.Prefix(hostsPrefix)) {
		name, _ := hostOf(rec.Key)
		host, ok := r.find(name)
		_, isShared := r.sharedWildcard(host)
		hasOwn := ok && host.Certificate.Name == "" && !isShared
		if hasOwn && rec.Key == hostKey(name, signing.DirectoryFor(host, r.table.ACME.Directory)) {
			continue
		}
		if c, err := registry.Decode[registry.HostCertificate](rec); err == nil {
			unused = append(unused, record{rec.Key, max(c.ExpiresUnixMs, c.RetryUnixMs)})
		}
	}
	slices.SortStableFunc(unused, func(a, b record) int { return cmp.Compare(a.endUnixMs, b.endUnixMs) })
	for i, u := range unused {
		if len(ops) == registry.OpsMin || u.endUnixMs > r.now.UnixMilli() && len(unused)-i <= UnusedMax {
			break
		}
		preconditions = append(preconditions, r.view.Unchanged(u.key))
		ops = append(ops, registry.Op{Delete: registry.Single(u.key)})
	}
	return preconditions, ops, nil
}

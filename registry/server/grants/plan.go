package grants

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// plan is one change of a set's grants, which is written in one transaction.
type plan struct {
	*status.Snapshot
	set              string
	ports            appcalls.Ports // that the request names, as are the next two
	volumes          []string
	secrets          []string
	users            users
	hosts, addresses []string // likewise, in their standard form

	record        *registry.Grant // as it will be
	has           appcalls.Grant  // likewise
	preconditions []registry.Precondition
	ops           []registry.Op
	changes       []change
	warnings      []string
}

// change is an entry of the audit log.
type change struct{ kind, value string }

// newPlan checks a request, and reads what the set has.
func newPlan(p *status.Snapshot, set string, items appcalls.GrantItems) (*plan, error) {
	unique := func(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
	pl := &plan{Snapshot: p, set: set, volumes: unique(items.Volumes), secrets: unique(items.Secrets)}
	if err := api.CheckSetName(set); err != nil {
		return nil, err
	}
	if n := len(pl.volumes) + len(pl.secrets); n > appcalls.GrantNamesMax {
		return nil, api.BadRequest("%d volumes and secrets at once; give at most %d", n, appcalls.GrantNamesMax)
	}
	for _, text := range items.Ports {
		port, err := appcalls.ParsePort(text)
		if err != nil {
			return nil, api.BadRequest("%v", err)
		}
		pl.ports = append(pl.ports, port)
	}
	pl.ports = pl.ports.With(nil)
	for _, name := range pl.volumes {
		if !run.IsName(name) || strings.HasSuffix(name, ".volume") {
			return nil, api.BadRequest("%q is not the name of a volume; see clusterctl volume list", name)
		}
	}
	for _, name := range pl.secrets {
		if !unit.IsSecretName(name) {
			return nil, api.BadRequest("%q is not the name of a secret; see clusterctl secret list", name)
		}
	}
	if err := pl.parseFrontends(items); err != nil {
		return nil, err
	}
	all, err := readGrants(p.View, func(other string) bool { return other == set })
	if err != nil {
		return nil, err
	}
	pl.has, pl.users = *cmp.Or(all[set], emptyGrant(set)), pl.findUsers()
	pl.record, _, err = readGuarded[registry.Grant](pl, registry.GrantKey(set))
	return pl, err
}

// readGuarded reads a record that the plan depends on. One that isn't there is empty.
func readGuarded[T any, P registry.MessageOf[T]](pl *plan, key string) (record P, found bool, err error) {
	pl.preconditions = append(pl.preconditions, pl.View.Unchanged(key))
	rec, found := pl.View.Get(key)
	if !found {
		return new(T), false, nil
	}
	record, err = registry.Decode[T, P](rec)
	return record, true, err
}

func (pl *plan) put(key string, record registry.Message) {
	pl.ops = append(pl.ops, registry.Op{Key: key, Value: registry.Encode(record)})
}

func (pl *plan) delete(key string) {
	pl.ops = append(pl.ops, registry.Op{Delete: registry.Single(key)})
}

func (pl *plan) note(kind, value string) { pl.changes = append(pl.changes, change{kind, value}) }

func (pl *plan) warn(format string, args ...any) {
	pl.warnings = append(pl.warnings, fmt.Sprintf(format, args...))
}

// finish writes the set's own record. A set with only volumes and secrets has none.
func (pl *plan) finish() *plan {
	pl.has.Ports, pl.has.MemoryBytes, pl.has.CPUMillis = appcalls.PortsOf(pl.record).Texts(), pl.record.MemoryBytes, pl.record.CpuMillis
	pl.has.Hosts, pl.has.Addresses = pl.record.Hosts, pl.record.Addresses
	pl.has.Policy = appcalls.PolicyOf(pl.record)
	slices.Sort(pl.has.Volumes)
	slices.Sort(pl.has.Secrets)
	key := registry.GrantKey(pl.set)
	pl.record.Version = registry.RecordVersion
	empty := &registry.Grant{Version: registry.RecordVersion}
	switch before := cmp.Or(registry.Lookup[registry.Grant](pl.View, key), empty); {
	case proto.Equal(pl.record, before):
	case proto.Equal(pl.record, empty):
		pl.delete(key)
	default:
		pl.put(key, pl.record)
	}
	return pl
}

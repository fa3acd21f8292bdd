package answers

import (
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

// ByPath are the read-only calls that a saved cluster answers from a snapshot, by path.
func ByPath() map[string]func(p *status.Snapshot, r *http.Request) (any, error) {
	return map[string]func(*status.Snapshot, *http.Request) (any, error){
		api.DataProblemsCall.Path: untyped(volumestatus.AnswerDataProblems),
		api.MachinesCall.Path:     untyped(Machines),
		api.MachineUnitsCall.Path: collected(MachineUnits),
		overlay.ProblemsCall.Path: untyped(networkProblems),
		ingress.ProblemsCall.Path: untyped(routeProblems),
		api.OperatorsCall.Path: func(p *status.Snapshot, _ *http.Request) (any, error) {
			return Operators(p)
		},
		api.SecretsCall.Path: untyped(Secrets),
		api.UnitsCall.Path:   collected(Units),
		api.UnitCall.Path:    untyped(Unit),
		api.HistoryCall.Path: untyped(History),
		api.VolumesCall.Path: untyped(Volumes),
	}
}

func untyped[Out any](
	answer func(*status.Snapshot, *http.Request) (*Out, error),
) func(*status.Snapshot, *http.Request) (any, error) {
	return func(p *status.Snapshot, r *http.Request) (any, error) { return answer(p, r) }
}

func collected(
	answer func(*status.Snapshot, *http.Request) (*unitstatus.UnitList, error),
) func(*status.Snapshot, *http.Request) (any, error) {
	return func(p *status.Snapshot, r *http.Request) (any, error) {
		list, err := answer(p, r)
		if err != nil {
			return nil, err
		}
		return list.Collect(), nil
	}
}

// Units answers api.UnitsCall.
func Units(p *status.Snapshot, r *http.Request) (*unitstatus.UnitList, error) {
	globs := r.URL.Query()["name"]
	for _, g := range globs {
		if _, err := path.Match(g, ""); err != nil {
			return nil, api.BadRequest("list units: %s is not a pattern; close its bracket, as in web@[1-3].service", g)
		}
	}
	if set := r.URL.Query().Get("set"); set != "" {
		units := unitstatus.Of(p).EachNamed(p.Apps.Units(set))
		return &unitstatus.UnitList{Units: units, Stale: p.Stale, Notice: p.Notice}, nil
	}
	return &unitstatus.UnitList{Units: unitstatus.Of(p).List(globs), Stale: p.Stale, Notice: p.Notice}, nil
}

// Unit answers api.UnitCall.
func Unit(p *status.Snapshot, r *http.Request) (*api.Unit, error) {
	name := unit.Name(r.PathValue("unit"))
	u, ok := unitstatus.Of(p).Get(name)
	if !ok {
		return nil, status.UnknownUnit(name)
	}
	u.Stale = p.Stale
	return &u, nil
}

// History answers api.HistoryCall.
func History(p *status.Snapshot, r *http.Request) (*api.History, error) {
	name := unit.Name(r.PathValue("unit"))
	rec, ok := p.View.Get(registry.UnitKey(name))
	if !ok {
		return nil, status.UnknownUnit(name)
	}
	u, err := registry.Decode[registry.Unit](rec)
	if err != nil {
		return nil, api.Conflict("%s: %v; submit it again", name, err)
	}
	return &api.History{Name: name, Versions: unitstatus.History(p.View, u), Stale: p.Stale}, nil
}

// Machines answers api.MachinesCall.
func Machines(p *status.Snapshot, r *http.Request) (*api.Machines, error) {
	var counts map[registry.MachineID]int
	if r.URL.Query().Get("count") != "no" {
		counts = p.UnitCounts()
	}
	list := p.AllMachines(counts)
	if list == nil {
		list = []api.Machine{}
	}
	return &api.Machines{Machines: list, Stale: p.Stale, Notice: p.Notice}, nil
}

// MachineUnits answers api.MachineUnitsCall.
func MachineUnits(p *status.Snapshot, r *http.Request) (*unitstatus.UnitList, error) {
	m, err := p.Find(r.PathValue("machine"))
	if err != nil {
		return nil, err
	}
	return &unitstatus.UnitList{Units: unitstatus.Of(p).UnitsOn(m), Stale: p.Stale}, nil
}

// Volumes answers api.VolumesCall.
func Volumes(p *status.Snapshot, _ *http.Request) (*api.Volumes, error) {
	return &api.Volumes{Volumes: volumestatus.VolumesOf(p).WithSets(), Stale: p.Stale, Notice: p.Notice}, nil
}

// Operators answers api.OperatorsCall.
func Operators(p *status.Snapshot) (*api.Operators, error) {
	list := api.Operators{Operators: []api.Operator{}, Stale: p.Stale}
	rotated := registry.Lookup[registry.Rotated](p.View, registry.RotatedKey)
	for rec := range p.View.Range(registry.Prefix(registry.OperatorsPrefix)) {
		record, err := registry.Decode[registry.Operator](rec)
		if err != nil {
			return nil, err
		}
		name := strings.TrimPrefix(rec.Key, registry.OperatorsPrefix)
		list.Operators = append(list.Operators, operatorsOf(name, record, rotated, p.Now)...)
	}
	return &list, nil
}

// operatorsOf turns a person's record into its entries in the list.
func operatorsOf(name string, record *registry.Operator, rotated *registry.Rotated, now time.Time) []api.Operator {
	person := api.Operator{Name: name, State: api.OperatorRevoked, RevokedBy: record.GetRevokedBy(),
		RevokedWhy: record.GetRevokedWhy()}
	if at := record.GetRevokedUnixMs(); at != 0 {
		person.Revoked = time.UnixMilli(at)
	}
	if len(record.GetCertificates()) == 0 {
		return []api.Operator{person}
	}
	var all []api.Operator
	for _, cert := range record.GetCertificates() {
		o := person
		o.Role = cert.GetRole()
		o.Serial = cert.GetSerial()
		o.MadeBy = cert.GetMadeBy()
		o.Sets = cert.GetSets()
		o.Issued = time.UnixMilli(cert.GetIssuedUnixMs())
		o.Expires = time.UnixMilli(cert.GetExpiresUnixMs())
		if cert.GetIssuedUnixMs() == 0 { // only its revocation has outlasted a restore
			o.Issued = time.Time{}
		}
		if at := cert.GetRevokedUnixMs(); at > record.GetRevokedUnixMs() {
			o.Revoked = time.UnixMilli(at)
			o.RevokedBy = cert.GetRevokedBy()
			o.RevokedWhy = cert.GetRevokedWhy()
		}
		switch {
		case record.IsRevoked(cert):
			o.State = api.OperatorRevoked
		case now.After(o.Expires), rotated.HasEnded(cert):
			o.State = api.OperatorExpired
		default:
			o.State = api.OperatorValid
		}
		all = append(all, o)
	}
	return all
}

// routeProblems has none for a saved cluster, which lacks the certificates.
func routeProblems(*status.Snapshot, *http.Request) (*ingress.Problems, error) {
	return &ingress.Problems{Problems: []ingress.Problem{}}, nil
}

// Secrets answers api.SecretsCall.
func Secrets(p *status.Snapshot, _ *http.Request) (*api.Secrets, error) {
	users := p.Secrets.Users()
	old := map[string][]unit.Name{}
	for name, u := range p.UnitRecords.Stored() {
		for _, secret := range p.Secrets.Outdated(name, u, p.Files.About(p.View, unit.Hash(u.GetFile()), name).Secrets) {
			old[secret] = append(old[secret], name)
		}
	}
	list := api.Secrets{Secrets: []api.Secret{}, Stale: p.Stale, Notice: p.Notice}
	for name := range registry.Under[string](p.View, registry.SecretsPrefix) {
		if strings.Contains(name, "/") {
			continue // the secret's value
		}
		one := api.Secret{Name: name, Units: append([]unit.Name{}, users[name]...), OldUnits: old[name]}
		if r := p.Secrets.Record(name); r != nil {
			one.Revision = registry.CurrentRevision(r)
			one.Changed = time.UnixMilli(r.ChangedUnixMs)
			one.Who = r.Who
			one.Set = r.Set
			if r.TakenBack != "" {
				one.TakenBack = &api.SecretTakenBack{Revision: r.Revision, Unit: unit.Name(r.Failure.GetUnit()), Why: r.TakenBack}
			}
		}
		list.Secrets = append(list.Secrets, one)
	}
	return &list, nil
}

// networkProblems answers overlay.ProblemsCall for a saved cluster.
func networkProblems(p *status.Snapshot, _ *http.Request) (*overlay.Problems, error) {
	return &overlay.Problems{Problems: netstatus.NetworksOf(p).Problems()}, nil
}

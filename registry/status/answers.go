package status

import (
	"iter"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// Answers are the read-only calls that a saved cluster answers from a snapshot, by path.
func Answers() map[string]func(p *Snapshot, r *http.Request) (any, error) {
	return map[string]func(*Snapshot, *http.Request) (any, error){
		api.DataProblemsCall.Path: untyped(AnswerDataProblems),
		api.MachinesCall.Path:     untyped(AnswerMachines),
		api.MachineUnitsCall.Path: collected(AnswerMachineUnits),
		overlay.ProblemsCall.Path: untyped(answerNetworkProblems),
		ingress.ProblemsCall.Path: untyped(answerRouteProblems),
		api.OperatorsCall.Path:    untyped(AnswerOperators),
		api.SecretsCall.Path:      untyped(AnswerSecrets),
		api.UnitsCall.Path:        collected(AnswerUnits),
		api.UnitCall.Path:         untyped(AnswerUnit),
		api.HistoryCall.Path:      untyped(AnswerHistory),
		api.VolumesCall.Path:      untyped(AnswerVolumes),
	}
}

func untyped[Out any](answer func(*Snapshot, *http.Request) (*Out, error)) func(*Snapshot, *http.Request) (any, error) {
	return func(p *Snapshot, r *http.Request) (any, error) { return answer(p, r) }
}

func collected(answer func(*Snapshot, *http.Request) (*UnitList, error)) func(*Snapshot, *http.Request) (any, error) {
	return func(p *Snapshot, r *http.Request) (any, error) {
		list, err := answer(p, r)
		if err != nil {
			return nil, err
		}
		return list.Collect(), nil
	}
}

// UnknownUnit is the error for a unit that was never submitted.
func UnknownUnit(name unit.Name) error {
	return api.NoSuchUnit.Errorf("%s: not in the registry; submit it first: clusterctl submit %s", name, name)
}

// AnswerUnits answers api.UnitsCall.
func AnswerUnits(p *Snapshot, r *http.Request) (*UnitList, error) {
	globs := r.URL.Query()["name"]
	for _, g := range globs {
		if _, err := path.Match(g, ""); err != nil {
			return nil, api.BadRequest("list units: %s is not a pattern; close its bracket, as in web@[1-3].service", g)
		}
	}
	if set := r.URL.Query().Get("set"); set != "" {
		return &UnitList{Units: p.eachNamed(p.OfSet(set)), Stale: p.Stale, Notice: p.Notice}, nil
	}
	return &UnitList{Units: p.Units(globs), Stale: p.Stale, Notice: p.Notice}, nil
}

// AnswerUnit answers api.UnitCall.
func AnswerUnit(p *Snapshot, r *http.Request) (*api.Unit, error) {
	name := unit.Name(r.PathValue("unit"))
	u, ok := p.Unit(name)
	if !ok {
		return nil, UnknownUnit(name)
	}
	u.Stale = p.Stale
	return &u, nil
}

// AnswerHistory answers api.HistoryCall.
func AnswerHistory(p *Snapshot, r *http.Request) (*api.History, error) {
	name := unit.Name(r.PathValue("unit"))
	rec, ok := p.View.Get(registry.UnitKey(name))
	if !ok {
		return nil, UnknownUnit(name)
	}
	u, err := registry.Decode[registry.Unit](rec)
	if err != nil {
		return nil, api.Conflict("%s: %v; submit it again", name, err)
	}
	return &api.History{Name: name, Versions: history(p.View, u), Stale: p.Stale}, nil
}

// AnswerMachines answers api.MachinesCall.
func AnswerMachines(p *Snapshot, r *http.Request) (*api.Machines, error) {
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

// AnswerMachineUnits answers api.MachineUnitsCall.
func AnswerMachineUnits(p *Snapshot, r *http.Request) (*UnitList, error) {
	m, err := p.Find(r.PathValue("machine"))
	if err != nil {
		return nil, err
	}
	return &UnitList{Units: p.unitsOn(m), Stale: p.Stale}, nil
}

// unitsOn are the units assigned to a machine, or running there, by name.
func (p *Snapshot) unitsOn(m registry.MachineID) iter.Seq[api.Unit] {
	names := p.On(m)
	assigned := names // sorted
	for name := range registry.Under[unit.Name](p.View, registry.ObservedOf(m)) {
		if _, found := slices.BinarySearch(assigned, name); !found {
			names = append(names, name)
		}
	}
	return func(yield func(api.Unit) bool) {
		for u := range p.eachNamed(names) {
			if u.On(m) != nil && !p.isStandIn(u.Name) && !yield(u) {
				return
			}
		}
	}
}

// AnswerVolumes answers api.VolumesCall.
func AnswerVolumes(p *Snapshot, _ *http.Request) (*api.Volumes, error) {
	return &api.Volumes{Volumes: p.VolumesWithSets(), Stale: p.Stale, Notice: p.Notice}, nil
}

// AnswerOperators answers api.OperatorsCall.
func AnswerOperators(p *Snapshot, _ *http.Request) (*api.Operators, error) {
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
	person := api.Operator{Name: name, State: api.OperatorRevoked, RevokedBy: record.GetRevokedBy(), RevokedWhy: record.GetRevokedWhy()}
	if at := record.GetRevokedUnixMs(); at != 0 {
		person.Revoked = time.UnixMilli(at)
	}
	if len(record.GetCertificates()) == 0 {
		return []api.Operator{person}
	}
	var all []api.Operator
	for _, cert := range record.GetCertificates() {
		o := person
		o.Role, o.Serial, o.MadeBy, o.Sets = cert.GetRole(), cert.GetSerial(), cert.GetMadeBy(), cert.GetSets()
		o.Issued, o.Expires = time.UnixMilli(cert.GetIssuedUnixMs()), time.UnixMilli(cert.GetExpiresUnixMs())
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

// answerRouteProblems has none for a saved cluster, which lacks the certificates.
func answerRouteProblems(*Snapshot, *http.Request) (*ingress.Problems, error) {
	return &ingress.Problems{Problems: []ingress.Problem{}}, nil
}

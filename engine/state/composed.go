package state

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
)

// ServiceOf returns the compose service that a unit is. It reads the record's file, since a machine
// keeps its text if only that section changes.
func (fs *Files) ServiceOf(u *Unit) composed.Service {
	h := unit.Hash(u.Record.GetFile())
	f := fs.ByHash[h]
	if f == nil || !f.composed {
		return composed.Service{}
	}
	if f.service == nil {
		s := composed.Read(u.Name, Parse(u.Name, fs.records.Text(h)).Runs)
		f.service = &s
	}
	return *f.service
}

// Report returns what a unit is judged by on a machine. The failures of a compose service's check
// are left out if it has never passed, and neither another service nor the ingress needs it to.
func (fs *Files) Report(u *Unit, id registry.MachineID) *registry.Observed {
	o := u.Observed.At(id).Observed
	if u.AwaitsListener(id) {
		o = proto.CloneOf(o)
		o.Health = "starting"
		return o
	}
	checkFails := o.GetHealth() == "unhealthy" || o.GetHealthReason() != "" // a unit with data may still be "starting"
	if !checkFails || o.Backend != nil {
		return o
	}
	u = fs.principal(u)
	if s := fs.ServiceOf(u); !s.Exists() || s.NeedsItsCheck() || u.Record.CheckPassed {
		return o
	}
	o = proto.CloneOf(o)
	o.Health, o.HealthReason = "", ""
	return o
}

// RetriesOf is how often a unit's present generation may exit before it counts as failed.
func (fs *Files) RetriesOf(u *Unit) uint32 {
	r := fs.principal(u).Record
	if r.GetRelease().GetGeneration() != r.GetGeneration() {
		return 0
	}
	return r.GetRelease().GetRetries()
}

// principal returns the unit that a stand-in stands in for, and any other unit itself.
func (fs *Files) principal(u *Unit) *Unit {
	if name, is := u.Name.StandsInFor(); is && u.Record == nil {
		return fs.records.Unit(name)
	}
	return u
}

// replicaOf returns PROJECT-SERVICE.service for that unit and for PROJECT-SERVICE-N.service, if f
// is of that compose service; otherwise it is empty.
func replicaOf(name unit.Name, f *unit.File) unit.Name {
	service, isComposed := f.Last(unit.ComposeSection, composed.KeyService)
	stem, isService := strings.CutSuffix(string(name), ".service")
	if !isComposed || !isService || strings.Contains(stem, "@") {
		return ""
	}
	ending := "-" + strings.ReplaceAll(service.Text, ".", "-")
	if strings.HasSuffix(stem, ending) {
		return name
	}
	stem, isNumbered := strings.CutSuffix(strings.TrimRight(stem, "0123456789"), "-")
	if !isNumbered || !strings.HasSuffix(stem, ending) {
		return ""
	}
	return unit.Name(stem + ".service")
}

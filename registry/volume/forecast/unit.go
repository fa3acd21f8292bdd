package forecast

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/ingress/routeports"
)

// Unit is a unit that is to be placed.
type Unit struct {
	group.Member
	Set string
	// The caller of [JudgeConfirm] fills these in.
	Networks          []unit.Network
	Kept              []string // the volumes with data that machines have made for its image's VOLUME
	ConfirmsByDefault bool     // as in its record

	Bypass string // see unit.File.Bypass

	ports           []unit.Port
	memory          unit.Resource
	directories     []directory
	possible        []string // see unit.Storage.PossibleVolumes
	unprotected     []string // see unit.Storage.UnprotectedVolumes
	derivesHostName bool
	service         string // its name in a compose file
}

// directory is a path of its machine that a unit writes to.
type directory struct {
	path   string // with specifiers
	state  bool   // it is from StateDirectory=
	shared bool   // by Data=shared
}

// UnitOf reads a unit from its file as systemd gets it. It returns nil if the unit has no data, is
// tied to no other, and has no route with confirm=.
func UnitOf(name unit.Name, rendered *unit.File) *Unit {
	member, err := group.MemberOf(name, rendered)
	paths := rendered.Directories(name)
	isLoose := len(paths)+len(member.Volumes)+len(member.Tied()) == 0
	if err != nil || isLoose && !member.Options.Routing().Confirms() {
		return nil
	}
	var state []string
	for _, v := range rendered.Values("Service", "StateDirectory") {
		for word := range strings.FieldsSeq(v.Text) {
			name, _, _ := strings.Cut(strings.Trim(word, `"'`), ":") // a link may follow
			state = append(state, path.Join("/var/lib", name))
		}
	}
	u := &Unit{Member: member, derivesHostName: derivesHostName(name, rendered)}
	u.Bypass = rendered.Bypass(name, &member.Options)
	u.service = composed.Read(name, rendered).Name
	storage := unit.StorageOf(rendered, name)
	u.possible = storage.PossibleVolumes()
	u.unprotected = storage.UnprotectedVolumes()
	u.ports = rendered.Ports(name)
	if routed := routeports.Of(rendered, name, &member.Options); routed.IsExclusive {
		u.ports = append(u.ports, routed.Ports...)
	}
	needs, _ := rendered.Resources(name) // the check of the file reports an error
	u.memory = needs.Memory
	for _, p := range paths {
		u.directories = append(u.directories, directory{p, slices.Contains(state, p), storage.IsShared(p)})
	}
	return u
}

// FrontOf reads a unit for which [UnitOf] returns nil, as far as [JudgeConfirm] needs it.
func FrontOf(name unit.Name, rendered *unit.File) (u Unit) {
	u.Name = name
	u.Options, _ = rendered.Options(name) // they were checked
	u.Bypass = rendered.Bypass(name, &u.Options)
	return u
}

// family is the unit's name, or that of its template.
func family(name unit.Name) string {
	if template, ok := name.Template(); ok {
		return string(template)
	}
	return string(name)
}

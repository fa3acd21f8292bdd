package confine

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Kind is a kind of thing that a set can have. Its value is the word that messages use.
type Kind string

// The kinds that units share by name.
const (
	Volume    Kind = "volume"
	Network   Kind = "network"
	Container Kind = "container name"
	// Label is a DNS name, or the part of a unit's name before the @ or the suffix, in lower case.
	Label Kind = "name"
	// Unit is a unit that a key names, or a template for all of its instances.
	Unit   Kind = "unit"
	Secret Kind = "secret"
	Port   Kind = "port"
	// Host is a host name or a wildcard of Route=.
	Host Kind = "host"
	// Address is a floating address, without its prefix length.
	Address Kind = "address"
	// Prefix is the name of a set that was applied with --as. Its units look up names with it first.
	Prefix Kind = "prefix"
	// VolumeFile is the unit of a .volume file, whose volume a container mounts.
	VolumeFile Kind = "volume file"
	// NetworkFile is the unit of a .network file, whose network a container joins.
	NetworkFile Kind = "network file"
)

// Claim is something that a unit uses.
type Claim struct {
	Kind Kind
	Name string
}

// Need is a claim of a deployer's unit, which is allowed only if it is the set's.
type Need struct {
	Claim
	Line  int       // 0: it follows from the unit's name
	Ports unit.Port // of the kind Port

	IsRoute bool // Ports is that of a TCP route, and is not published
}

// LabelOf is the claim that follows from a unit's name. Units with the same one share a DNS
// name, and a timer or socket starts the service that has its own.
func LabelOf(name unit.Name) Claim { return Claim{Label, strings.ToLower(name.Prefix())} }

// Holds returns the volumes, networks and names that a unit uses, and the units that it
// starts or stops with itself. What only a machine can expand is left out.
func Holds(name unit.Name, text []byte) []Claim {
	claims := []Claim{LabelOf(name)}
	loaded, err := container.Load(name, text)
	if err != nil {
		return claims // such a unit doesn't run
	}
	f := loaded.File
	add := func(kind Kind, written ...string) {
		for _, w := range written {
			if full, err := name.Expand(w); err == nil && full != "" && !byInstance(name, w) {
				claims = append(claims, Claim{kind, full})
			}
		}
	}
	add(Volume, f.Volumes(name)...)
	add(Network, f.Networks()...)
	add(Container, f.ContainerNames()...)
	add(Prefix, f.AppliedAs())
	if o, err := f.Options(name); err == nil {
		add(Label, o.Name)
	}
	for _, d := range f.Dependencies(name) {
		if d.Kind != "After" && d.Kind != "Before" {
			add(Unit, string(d.Unit))
		}
	}
	return slices.Clip(claims)
}

// byInstance says whether a value of a template is known only for its instances.
func byInstance(name unit.Name, written string) bool {
	if !name.IsTemplate() {
		return false
	}
	one, _ := name.InstanceOf("1").Expand(written) // the caller has expanded it
	other, _ := name.InstanceOf("2").Expand(written)
	return one != other
}

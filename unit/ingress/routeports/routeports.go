package routeports

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Claim is the route ports of one unit. Zero: it has none.
type Claim struct {
	Ports []unit.Port
	// IsExclusive says that the unit brings its own program or replicated state, and so is taken to listen.
	IsExclusive bool
}

// Of returns the claim of the unit n. f is its file as systemd gets it, and o are its options.
func Of(f *unit.File, n unit.Name, o *unit.Options) (c Claim) {
	options := o.Routing().Ports()
	if len(options) == 0 {
		return c
	}
	l := f.Listening(n, o)
	_, hasSocket := f.Socket(n) // the socket unit names its ports itself
	if !l.OnMachine || hasSocket {
		return c
	}
	for _, option := range options {
		number := cmp.Or(option, l.DefaultPort)
		port := unit.Port{Protocol: "tcp", Number: number, Last: number}
		if number != 0 && !slices.Contains(c.Ports, port) {
			c.Ports = append(c.Ports, port)
		}
	}
	c.IsExclusive = len(bundle.Programs(f.Bytes())) > 0 || len(unit.StorageOf(f, n).OwnStateVolumes()) > 0
	return c
}

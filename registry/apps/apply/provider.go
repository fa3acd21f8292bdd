package apply

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// providerIn returns AddressLink= and its kin of a unit's file; zero if there is no such file.
func (x *frontendCheck) providerIn(name unit.Name, file unit.Hash) floating.Provider {
	loaded, err := container.Load(name, x.text(x.p.View, file))
	if err != nil {
		return floating.Provider{}
	}
	o, _ := loaded.File.Options(name) // checkText refuses wrong ones
	return o.AddressProvider()
}

// checkProvider refuses a link that no machine has.
func (x *frontendCheck) checkProvider(name unit.Name, line int, p floating.Provider) error {
	var links []string
	for m := range registry.Under[registry.MachineID](x.p.View, registry.MachinesPrefix) {
		record := x.p.Machine(m).Record
		links = slices.AppendSeq(links, maps.Values(provider.LinksOf(record)))
	}
	if p.Link == "" || slices.Contains(links, p.Link) {
		return nil
	}
	slices.Sort(links)
	return api.BadRequest("%s:%d: no machine has a link %s with an address of its own; choose one of: %.200s", name, line, p.Link, strings.Join(slices.Compact(links), ", "))
}

package strict

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ownership"
	"github.com/clusterd/clusterd/registry/quota"
	"github.com/clusterd/clusterd/registry/shortnames"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// deployerSets returns the sorted sets that have, or have had, a deployer. They get no defaults.
func deployerSets(view registry.View) (sets []string) {
	for set := range registry.Under[string](view, registry.DeployedPrefix) {
		sets = append(sets, set)
	}
	for rec := range view.Range(registry.Prefix(registry.OperatorsPrefix)) {
		person, _ := registry.Decode[registry.Operator](rec) // status names a record that can't be read
		for _, c := range person.GetCertificates() {
			sets = append(sets, c.Sets...)
		}
	}
	return sortedOnce(sets)
}

func sortedOnce(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

func deployerFindings(p *status.Snapshot) (findings []string) {
	canSpare := ownership.CanSpareControlMachines(p.View)
	for _, set := range deployerSets(p.View) {
		g := registry.GrantOf(p.View, set)
		if flags := lackingFlags(g, canSpare); flags != "" {
			findings = append(findings, fmt.Sprintf("set %s has deployers, and keeps its grants; for the defaults: clusterctl grant --set %[1]s%s", set, flags))
		}
		if routes := ownership.ProtectedRoutes(p.View, set); len(routes) > 0 && ownership.BindsToRoutes(g) {
			findings = append(findings, fmt.Sprintf("set %s is isolated, so its deployers will need --may-unprotect to remove %s", set, phrase.SomeOf(routes)))
		}
	}
	if !canSpare {
		findings = append(findings, "no machine can take new sets off the control machines, so they may run beside the cluster's keys; "+
			"add one with clusterctl token create --worker")
	}
	return findings
}

func lackingFlags(g *registry.Grant, canSpare bool) (flags string) {
	if !g.GetIsolated() {
		flags += " --isolate"
	}
	flags += quota.LackingFlags(g)
	if canSpare && !g.GetWorkersOnly() {
		flags += " --no-control-machines"
	}
	return flags
}

// groupFindings names the sets whose deployers can add volumes to a group only because the cluster is not strict.
func groupFindings(p *status.Snapshot) (findings []string) {
	sets := deployerSets(p.View)
	lacking := map[string][]string{}
	for name, u := range p.StoredUnits() {
		if _, has := slices.BinarySearch(sets, u.Set); !has || name.IsTemplate() {
			continue
		}
		if ownership.LacksDataGrant(registry.GrantOf(p.View, u.Set), name, p.View.File(unit.Hash(u.File))) {
			lacking[u.Set] = append(lacking[u.Set], string(name))
		}
	}
	for _, set := range slices.Sorted(maps.Keys(lacking)) {
		findings = append(findings, fmt.Sprintf("set %s keeps the copies and backups of %s; its deployers will need a grant to add a volume there",
			set, phrase.SomeOf(lacking[set])))
	}
	return findings
}

func shortNameFindings(p *status.Snapshot) (findings []string) {
	copies := shortnames.OpenCopies(p.View)
	for _, set := range slices.Sorted(maps.Keys(copies)) {
		example := ""
		if len(copies[set]) > 0 {
			example = ", such as " + phrase.SomeOf(copies[set])
		}
		findings = append(findings, fmt.Sprintf("set %s still reaches other sets by short names%s; that ends if it is destroyed and applied again", set, example))
	}
	return findings
}

func hostNameFindings(p *status.Snapshot) (findings []string) {
	for id, mark := range status.RemovedMachines(p.View) {
		if name := mark.GetHostname(); name != "" {
			findings = append(findings, "no worker can join as "+name+", the host name of a removed machine")
		} else {
			findings = append(findings, "the host name of the removed machine "+id.Short()+" was not recorded, so it stays free")
		}
	}
	return findings
}

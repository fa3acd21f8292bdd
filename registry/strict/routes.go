package strict

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/declare"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// EarlierAllows returns the value for registry.Strict: the routes with allow= that the cluster has, or
// can get back by a rollback.
func EarlierAllows(p *status.Snapshot) (digests []uint64) {
	for name, u := range p.StoredUnits() {
		if name.IsTemplate() {
			continue
		}
		for _, v := range registry.Versions(u) {
			for _, r := range p.RoutingIn(name, v.GetFile()).Rules {
				if len(r.Allow) > 0 {
					digests = append(digests, inside.AllowDigest(r))
				}
			}
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}

func allowFindings(p *status.Snapshot) (findings []string) {
	machines := inside.MachineAddresses(p.View)
	for name, u := range p.StoredUnits() {
		if name.IsTemplate() {
			continue
		}
		for _, r := range p.RoutingIn(name, u.File).Rules {
			if unnamed := inside.Unnamed(r.Allow, machines); len(unnamed) > 0 {
				findings = append(findings, fmt.Sprintf("%s admits the containers of every set from %s, until its allow= changes", r.Route, phrase.SomeOf(unnamed)))
			}
		}
	}
	return sortedOnce(findings)
}

func labelFindings(p *status.Snapshot) (findings []string) {
	declared := registry.Lookup[registry.Declarations](p.View, registry.DeclarationsKey)
	switch declared.GetMeanings()[string(declare.Publish)] {
	case declare.OnRequest:
		return nil
	case declare.Always:
		return []string{"publish always is declared, and stays in force; to end that: clusterctl ingress undeclare publish"}
	}
	for name, u := range p.StoredUnits() {
		if name.IsTemplate() || !hasProxyLabels(p.View.File(unit.Hash(u.File))) {
			continue
		}
		for _, r := range p.RoutingIn(name, u.File).Routes {
			findings = append(findings, fmt.Sprintf("set %s keeps %s; once its service is removed or renamed, labels publish it only on request", u.Set, r))
		}
	}
	return sortedOnce(findings)
}

// hasProxyLabels is a guess: a unit doesn't record whether its routes came from its labels.
func hasProxyLabels(text []byte) bool {
	has := func(word string) bool { return bytes.Contains(text, []byte(word)) }
	return slices.ContainsFunc([]string{"traefik.", "caddy", "VIRTUAL_HOST="}, has)
}

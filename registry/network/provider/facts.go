package provider

import (
	"encoding/json"
	"net/netip"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

const (
	// FactLinks lists the machine's own addresses as LINK=ADDRESS/LENGTH, with spaces between them.
	FactLinks = "links"
	// FactResults is a list of [Result] in JSON.
	FactResults = "address-commands"
)

// Links are the names of links, by the machine's own addresses on them.
type Links map[netip.Prefix]string

// LinksOf returns a machine's links.
func LinksOf(m *registry.Machine) Links {
	links := Links{}
	for word := range strings.FieldsSeq(m.GetFacts()[FactLinks]) {
		name, address, _ := strings.Cut(word, "=")
		if own, err := netip.ParsePrefix(address); err == nil {
			links[own] = name
		}
	}
	return links
}

// Has says whether one of the links has that name.
func (l Links) Has(name string) bool {
	for _, link := range l {
		if link == name {
			return true
		}
	}
	return false
}

// Result is the outcome of AddressCommand= for one address.
type Result struct {
	Address netip.Addr `json:"address"`
	// Failure is empty after a success. It never has the command's output, which may show a token.
	Failure string `json:"failure,omitempty"`
	// Missing is the path of the command's program, if the failure is that it is not installed.
	Missing string `json:"missing,omitempty"`
	// Avoid says that the command has not succeeded since the address came to this machine.
	Avoid bool `json:"avoid,omitempty"`
}

// ResultsOf returns the results that a machine reports.
func ResultsOf(m *registry.Machine) (all []Result) {
	if text := m.GetFacts()[FactResults]; text == "" || json.Unmarshal([]byte(text), &all) != nil {
		return nil
	}
	return all
}

// Avoided returns the addresses that should be on another machine.
func Avoided(m *registry.Machine) (all []netip.Addr) {
	for _, r := range ResultsOf(m) {
		if r.Avoid {
			all = append(all, r.Address)
		}
	}
	return all
}

// ServicePrefix begins the names of the transient services in which the command runs.
const ServicePrefix = "clusterd-provider-"

// Faults returns the failures that a machine reports, for people.
func Faults(m *registry.Machine) (all []*registry.PathFault) {
	for _, r := range ResultsOf(m) {
		fix := "journalctl -u '" + ServicePrefix + "*'"
		if r.Missing != "" {
			fix = "install " + r.Missing
		}
		if r.Failure != "" {
			all = append(all, &registry.PathFault{Kind: "provider " + r.Address.String(),
				What: "can't tell the provider of " + r.Address.String() + ": the command " + r.Failure,
				Fix:  fix})
		}
	}
	return all
}

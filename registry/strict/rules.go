package strict

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	calls "github.com/clusterd/clusterd/registry/calls/strict"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
)

// findingsMax bounds the findings of one rule, since a cluster can have a million units.
const findingsMax = 100

// rule is a row of the table of rules.
type rule struct {
	id      string
	summary string
	// findings names the present things that the rule concerns; nil: it concerns only later commands.
	findings func(*status.Snapshot) []string
}

func table() []rule {
	return []rule{
		{"unprotect", "a plan that ends a protection or abandons data needs --unprotect", nil},
		{"private-files", "a program with files that others can't read is not uploaded", nil},
		{"origins", "a renamed project that would start without its data needs --set", nil},
		{"x-cluster", "a compose file with an x-cluster that nothing reads is refused", nil},
		{"ports", "a newly published port needs an address, such as 127.0.0.1, or 0.0.0.0 for everybody", portFindings},
		{"guards", "a command exits with 10 if an ingress machine has not confirmed the guards of routes", nil},
		{"roles", "clusterd operator needs --role", nil},
		{"viewers", "viewers get no bundled files, and the audit log has no arguments of exec", viewerFindings},
		{"machines-read", "root on a machine that is no control machine can't read the cluster", readerFindings},
		{"authority", "clusterctl ingress ca prints the root only once it is limited to domains", nil},
		{"deployers", "a set is isolated and limited when it gets its first deployer", deployerFindings},
		{"groups", "a deployer needs a grant to add a volume to a group with copies or backups", groupFindings},
		{"short-names", "a new set with --as reaches no other set by a short name", shortNameFindings},
		{"labels", "the labels of a compose file publish a new route only on request", labelFindings},
		{"allow", "a new or changed allow= admits containers and machines only if it names them", allowFindings},
		{"host-names", "no worker gets the host name of a removed machine", hostNameFindings},
	}
}

// Rules describes all rules for a cluster.
func Rules(p *status.Snapshot) []calls.Rule {
	var all []calls.Rule
	for _, r := range table() {
		described := calls.Rule{ID: r.id, Summary: r.summary}
		if r.findings != nil {
			described.Findings = bounded(r.findings(p))
		}
		all = append(all, described)
	}
	return all
}

func bounded(findings []string) []string {
	if len(findings) <= findingsMax {
		return findings
	}
	return append(findings[:findingsMax], fmt.Sprintf("and %d more", len(findings)-findingsMax))
}

func viewerFindings(p *status.Snapshot) (findings []string) {
	for name, rec := range registry.Under[string](p.View, registry.OperatorsPrefix) {
		person, _ := registry.Decode[registry.Operator](rec) // status names a record that can't be read
		for _, cert := range person.GetCertificates() {
			if person.IsValid(cert, p.Now) && pki.Role(cert.Role) == pki.Viewer {
				findings = append(findings, name+" is a viewer, and loses access to bundled files")
				break
			}
		}
	}
	return findings
}

func readerFindings(p *status.Snapshot) (findings []string) {
	if registry.Lookup[registry.Cluster](p.View, registry.ClusterKey).GetMachinesReadDenied() {
		return nil
	}
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if _, isControl := p.View.Get(registry.MemberKey(id)); !isControl {
			findings = append(findings, "root on "+p.Called(id)+" loses read access, unless the control machines have MachinesRead=yes")
		}
	}
	return findings
}

package oracle

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

// Verdict says how bad a difference is. A greater one is worse.
type Verdict int

// The verdicts.
const (
	InTable Verdict = iota
	Named
	Unnamed
)

func (v Verdict) String() string { return [...]string{"intended", "named", "UNNAMED"}[v] }

// Difference is a fact with two values. An empty value says that the fact is missing.
type Difference struct {
	Step Step
	Key
	Docker, Here string
	Verdict      Verdict
	// Reason is the row of the table, or the line of the plan.
	Reason string
}

func (d Difference) String() string {
	return fmt.Sprintf("%s after %s: %s: %s with docker, %s here", d.Verdict, d.Step, strings.Join(strings.Fields(d.Key.String()), " "), cmp.Or(d.Docker, gone), cmp.Or(d.Here, gone))
}

// Worst returns the worst verdict.
func Worst(differences []Difference) (worst Verdict) {
	for _, d := range differences {
		worst = max(worst, d.Verdict)
	}
	return worst
}

// Compare returns the differences after some steps, each only at its first step. If a service runs
// on one side only, that is one difference, without its consequences for calls and files.
func Compare(p *Project, docker History, here *Result, steps ...Step) (all []Difference) {
	seen := map[Difference]bool{}
	for _, step := range steps {
		for _, k := range changed(docker[step], here.History[step]) {
			peerStep := step
			if k.Kind == "written" {
				peerStep = Write
			}
			isPeerOneSided := (docker[peerStep][running(k.Peer)] == "") != (here.History[peerStep][running(k.Peer)] == "")
			if isPeerOneSided || docker[step].hasStopped(k) {
				continue
			}
			d := Difference{Step: step, Key: k, Docker: docker[step][k], Here: here.History[step][k]}
			d.Verdict, d.Reason = judge(p, d, here.Plan)
			timeless := d
			timeless.Step = ""
			if !seen[timeless] {
				all = append(all, d)
			}
			seen[timeless] = true
		}
	}
	return all
}

func judge(p *Project, d Difference, plan string) (Verdict, string) {
	for _, row := range Intended {
		if row.covers(p, d) {
			return InTable, row.Subject
		}
	}
	who, what := p.terms(d)
	for line := range strings.Lines(plan) {
		asInDocker := strings.HasPrefix(line, "access ") // such a line excuses no difference
		if !asInDocker && mentions(line, who) && mentions(line, what) {
			return Named, strings.TrimSpace(line)
		}
	}
	return Unnamed, ""
}

// terms returns how a line of the plan names a difference: it has one of who, and one of what.
// The plan speaks of a path or a network once, for all services that use it.
func (p *Project) terms(d Difference) (who, what []string) {
	who = []string{d.Service}
	switch d.Kind {
	case "command":
		return nil, nil
	case "running":
		return append(who, "services are restarted"), runningTerms(d) // Swarm's default is named for all
	case "writable", "written":
		return p.sources(d.Service, d.Subject), []string{"can't write", "read-only"}
	case "owner", "mode":
		return p.sources(d.Service, d.Subject), []string{d.Kind}
	case "content":
		return p.sources(d.Service, d.Subject), []string{"can't read", "left out"}
	case "qualified name":
		for key, network := range p.model.Networks {
			if d.Subject == d.Peer+"."+network.Name {
				who = append(who, key)
			}
		}
		return who, []string{"SERVICE.NETWORK"}
	case containerview.Caller, containerview.Resolves:
		if d.Docker != "no" && d.Here != "no" {
			return nil, nil // a plan can only explain why a call does not arrive
		}
		fallthrough
	case "name", "bind":
		who = append(who, d.Peer)
		if d.Subject == d.Peer || d.Subject == d.Service { // each line about the service has that word
			return who, []string{"by name", "by its name"}
		}
		return who, []string{d.Subject}
	case "port":
		return append(who, d.Peer), []string{"ports"}
	case "address":
		return who, []string{"ipv4_address", "mac_address"}
	case "hostname":
		return who, []string{"hostname", "domainname"}
	case "variable", "capability", "process":
		return who, []string{d.Subject}
	}
	return who, []string{d.Kind}
}

func runningTerms(d Difference) []string {
	switch {
	case d.Here == "":
		return []string{d.Service + " is left out"}
	case d.Docker == "" && d.Step == Crash:
		return []string{"restarted"}
	}
	return nil
}

// mentions says whether a line has one of the terms, and not merely a longer name or path.
func mentions(line string, terms []string) bool {
	return slices.ContainsFunc(terms, func(term string) bool {
		return term != "" && strings.Contains(line, term) && regexp.MustCompile(`(^|[^\w/-])`+regexp.QuoteMeta(term)+`($|[^\w/-])`).MatchString(line)
	})
}

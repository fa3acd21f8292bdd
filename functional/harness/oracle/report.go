package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

// Step is something that happens to a project.
type Step string

// The steps.
const (
	Up      Step = "up"
	Write   Step = "write"   // each container writes to its mounts and its layer
	Crash   Step = "crash"   // the main processes are killed
	Restart Step = "restart" // compose restart
	Update  Step = "update"  // a variable of each service changes
	Reboot  Step = "reboot"  // of all machines at once
	Down    Step = "down"
)

// Steps are the steps in their order.
var Steps = []Step{Up, Write, Crash, Restart, Update, Reboot, Down}

// Key names a fact about a service.
type Key struct {
	Service string
	containerview.Topic
}

func (k Key) String() string {
	return strings.Join([]string{k.Service, k.Kind, k.Subject, k.Peer}, "\t")
}

// running is the key of a service's number of containers. A service without any has no facts.
func running(service string) Key { return Key{service, containerview.Topic{Kind: "running"}} }

// failure is the key that a report has if the step's command has failed.
var failure = Key{"*", containerview.Topic{Kind: "command"}}

// The values of that key. After failsCheck, the services run, and so the later steps are compared too.
const (
	fails      = "fails"
	failsCheck = "fails for a health check"
)

// Report has the facts about a project after a step. No value is empty.
type Report map[Key]string

// add notes a container's fact. If replicas disagree, the value lists all their values.
func (r Report) add(k Key, value string) {
	values := []string{cmp.Or(value, "empty")}
	if r[k] != "" {
		values = append(values, strings.Split(r[k], " ¦ ")...)
	}
	slices.Sort(values)
	r[k] = strings.Join(slices.Compact(values), " ¦ ")
}

// changed returns the keys whose values differ, in order. Of a service that does not run
// in b, it returns only that fact.
func changed(a, b Report) []Key {
	both := Report{}
	maps.Copy(both, a)
	maps.Copy(both, b)
	maps.DeleteFunc(both, func(k Key, _ string) bool { return a[k] == b[k] || b.hasStopped(k) })
	return slices.SortedFunc(maps.Keys(both), func(x, y Key) int { return strings.Compare(x.String(), y.String()) })
}

// hasStopped says whether a fact is missing because its service does not run.
func (r Report) hasStopped(k Key) bool {
	return k != failure && k != running(k.Service) && r[running(k.Service)] == ""
}

// History has a project's report after each step.
type History map[Step]Report

// Failed says whether the command of a step has failed, and not for a health check.
func (h History) Failed(step Step) bool { return h[step][failure] == fails }

const gone = "(none)"

// String writes what each step has changed, one fact on a line.
func (h History) String() string {
	var text strings.Builder
	var before Report
	for _, step := range Steps {
		fmt.Fprintf(&text, "== %s\n", step)
		for _, k := range changed(before, h[step]) {
			fmt.Fprintf(&text, "%s\t%s\n", k, cmp.Or(h[step][k], gone))
		}
		before = h[step]
	}
	return text.String()
}

// ParseHistory reads what [History.String] has written.
func ParseHistory(text string) (History, error) {
	h, r := History{}, Report{}
	for i, line := range strings.Split(strings.TrimSuffix(text, "\n"), "\n") {
		if step, ok := strings.CutPrefix(line, "== "); ok && slices.Contains(Steps, Step(step)) {
			r = maps.Clone(r)
			h[Step(step)] = r
			continue
		}
		f := strings.SplitN(line, "\t", 5)
		if len(f) < 5 {
			return nil, fmt.Errorf("line %d is neither a step nor a fact: %q", i+1, line)
		}
		switch k := (Key{f[0], containerview.Topic{Kind: f[1], Subject: f[2], Peer: f[3]}}); {
		case f[4] != gone:
			r[k] = f[4]
		case k == running(k.Service):
			maps.DeleteFunc(r, func(other Key, _ string) bool { return other.Service == k.Service })
		default:
			delete(r, k)
		}
	}
	if len(h) != len(Steps) {
		return nil, fmt.Errorf("it has %d of %d steps", len(h), len(Steps))
	}
	return h, nil
}

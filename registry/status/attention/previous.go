package attention

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// askPrevious evaluates a cluster whose control machine is of 0.5, and lacks [Call].
func askPrevious(ctx context.Context, client *api.Client) (Report, error) {
	units, err := client.Units(ctx)
	if err != nil {
		return Report{}, err
	}
	machines, err := client.MachinesUncounted(ctx)
	if err != nil && api.ExitCode(err) != api.ExitRefused { // a deployer sees no machines
		return Report{}, err
	}
	c := Cluster{Machines: machines.Machines, Units: slices.Values(units.Units), Now: time.Now()}
	c.Stale = max(machines.Stale, units.Stale)
	return Evaluate(ctx, c, client), nil
}

// previousTerms restores the words that 0.5 has in the problems of routes and networks. Without them,
// the acknowledgements that 0.5 has stored would no longer be found.
var previousTerms = strings.NewReplacer(
	"an access rule", "a guard",
	"access rule", "guard",
	"cluster store", "registry",
	"another application", "another set",
	"no subnet", "no slice",
	"reports a subnet", "reports a slice",
	"no space for another", "no room for another",
)

// withPreviousSubject completes the problem of a route or a network. 0.5 gives it no kind, and has made its
// subject of the text: without the cause after a colon, and without words that begin with a digit.
func withPreviousSubject(p Problem, about, kind string) Problem {
	head, _, _ := strings.Cut(p.What, ": ")
	words := slices.DeleteFunc(strings.Fields(head), func(word string) bool { return '0' <= word[0] && word[0] <= '9' })
	stem := previousTerms.Replace(strings.Join(words, " "))
	p.Subject = about + " " + cmp.Or(kind, stem)
	p.previousSubject = about + " " + stem
	return p
}

// carriedOver returns the ID under which 0.5 has stored an acknowledgement of the problem's subject; empty: none.
// That ID is a hash of the problem's text in 0.5, so it can't be computed again.
func (p Problem) carriedOver(by monitorcalls.Acknowledgements) monitorcalls.AcknowledgementID {
	if len(by.CarriedOver) == 0 {
		return ""
	}
	return by.CarriedOver[monitorcalls.NewAcknowledgementID(cmp.Or(p.previousSubject, p.Subject))]
}

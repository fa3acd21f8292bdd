package ingress

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// ConfirmMax is how long [ConfirmCall] waits.
const ConfirmMax = 5 * time.Second

// Confirmation is the answer of [ConfirmCall].
type Confirmation struct {
	Missing []string `json:"missing,omitempty"` // the host names of the machines that may serve earlier guards
}

// ConfirmCall asks no machine unless the caller sees a route with an access rule or confirm=; with secret=,
// one that takes its passwords from there.
var ConfirmCall = rpc.Call[api.None, Confirmation]{Method: "GET", Path: "/routes/confirmation", Query: "secret", Allow: api.ForOperators | api.ForDeployers,
	Summary: "Wait until all ingress machines have the present access rules"}

// AccessRuleSum identifies whom a table keeps out, and which answers it holds; empty: none.
// Viewers see it, so no password goes into it.
type AccessRuleSum string

// AccessRuleSum covers guards and confirm=. t may be nil. Machines of two releases compare their sums
// during an upgrade, so the same table must keep the same sum.
func (t *Table) AccessRuleSum() AccessRuleSum {
	if t == nil {
		return ""
	}
	return t.sumOfGuards() + t.sumOfConfirms() + t.sumOfAlways()
}

// sumOfAlways covers confirm=always, confirm-get= and TCP routes.
func (t *Table) sumOfAlways() AccessRuleSum {
	var lines []byte
	for _, h := range t.Hosts {
		for _, r := range h.Routes {
			if r.ConfirmAlways || r.ConfirmGet {
				lines = fmt.Appendln(lines, h.Name, r.Path, r.ConfirmAlways, r.ConfirmGet)
			}
		}
	}
	for _, h := range t.TCP {
		for _, r := range h.Routes {
			lines = fmt.Appendln(lines, h.Name, r.Guards, r.Refused != "", r.Confirm, r.ConfirmAlways, t.TrustedProxies)
			for _, d := range r.Datasets {
				lines = fmt.Appendln(lines, d.Name)
			}
		}
	}
	if lines == nil {
		return ""
	}
	return AccessRuleSum(fmt.Sprintf("/%x", sha256.Sum256(lines)))
}

// sumOfConfirms leaves out the primaries: a proxy that asks a former one gets no confirmation.
func (t *Table) sumOfConfirms() AccessRuleSum {
	confirming := map[route.Host]bool{}
	for _, h := range t.Hosts {
		if slices.ContainsFunc(h.Routes, func(r Route) bool { return r.Confirm }) {
			confirming[h.Name] = true
		}
	}
	if len(confirming) == 0 {
		return ""
	}
	sum := sha256.New()
	for _, h := range t.Hosts {
		if !confirming[h.Name] && !confirming[h.Name.Wildcard()] {
			continue
		}
		for _, r := range h.Routes {
			fmt.Fprintln(sum, h.Name, r.Path, r.Confirm)
			for _, d := range r.Datasets {
				fmt.Fprintln(sum, d.Name)
			}
		}
	}
	return AccessRuleSum("+" + hex.EncodeToString(sum.Sum(nil)))
}

// sumOfGuards covers the guarded routes and their public exceptions.
func (t *Table) sumOfGuards() AccessRuleSum {
	guarded := map[route.Host]bool{}
	for _, h := range t.Hosts {
		if slices.ContainsFunc(h.Routes, Route.IsGuarded) {
			guarded[h.Name] = true
		}
	}
	if len(guarded) == 0 {
		return ""
	}
	sum := sha256.New()
	fmt.Fprintln(sum, t.TrustedProxies)
	for _, h := range t.Hosts {
		if guarded[h.Name] || guarded[h.Name.Wildcard()] {
			for _, r := range h.Routes {
				fmt.Fprintln(sum, h.Name, r.Path, r.Guards, r.PasswordsUnixMs, r.Refused != "")
			}
		}
	}
	return AccessRuleSum(hex.EncodeToString(sum.Sum(nil)))
}

// Confirms reports whether a proxy admits nobody against these access rules, even after a power cut.
func (s Status) Confirms(guards AccessRuleSum) bool {
	return s.Guards == guards && !s.SavedIsStale
}

package attention

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// The Kinds of a certificate's problem. Each is worth a notification of its own.
const (
	kindExpiring = "expiring"
	kindExpired  = "expired"
)

// OfPeople asks the cluster for the people whose last certificate ends soon, or has ended.
func OfPeople(ctx context.Context, client Subjects) []Problem {
	list, err := query(ctx, client, rpc.Of(api.OperatorsCall))
	if api.ExitCode(err) == api.ExitRefused { // a deployer sees no other people, and clusterctl warns of its own end
		return nil
	}
	if hidesProblems(err) {
		return []Problem{unknown("people's certificates", err, "clusterctl operator list")}
	}
	return ofPeople(list.Operators, time.Now())
}

func ofPeople(list []api.Operator, now time.Time) (all []Problem) {
	for _, p := range expiry.Ending(list, now) {
		t := Problem{About: "certificate of " + p.Name, What: p.End(now), Subject: "certificate of " + p.Name}
		t.Code = CodePersonCertificate
		t.Next = p.Advice()
		t.Kind = kindExpiring
		if p.IsExpired(now) {
			t.Kind = kindExpired
		}
		all = append(all, t)
	}
	return all
}

// withCertificate gives the problem of a machine the next step for its certificate, if that ends soon
// or has ended. The machine's Why names the date.
func withCertificate(t Problem, m api.Machine, now time.Time) Problem {
	cert := expiry.OfMachine(m.Facts)
	switch {
	case !cert.IsDue(now) || t.Undecided:
	case cert.IsExpired(now) && (t.Absent || t.Kind == api.StateAlive):
		t.What = "is expired: " + cert.End(now) + ", so it can't connect even if it runs"
		t.Next = cert.Remedy(t.About)
		t.Code = CodeMachineCertificate
		t.Kind = kindExpired
	case t.Absent:
		t.Next = "start it before its certificate expires, or it will need a token; " + t.Next
		t.Kind = kindExpiring + " " + m.State
	case t.Kind == api.StateAlive:
		t.Next = "it should have renewed it; on " + t.About + ": journalctl -u clusterd"
		t.Code = CodeMachineCertificate
		t.Kind = kindExpiring
	}
	return t
}

package proxy

import (
	"errors"
	"net/http"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/registry/ingress"
)

// beginVisit tells the monitor of outages that a request has found its route.
func (x *exchange) beginVisit(t *target) {
	if x.watches[0] != nil || t.stopped || t.redirect != "" {
		return
	}
	x.watches[0] = &t.allRequests
	x.p.outages.Begin(&t.allRequests)
	if x.needsConfirmation(t) {
		x.watches[1] = &t.writes
		x.p.outages.Begin(&t.writes)
	}
}

// endVisit tells the monitor of the outcome. Only the first call counts.
func (x *exchange) endVisit(outcome outage.Outcome, failure ingress.Failure) {
	v := outage.Visit{Request: x.in, Body: x.body.whole(), Client: x.caller.client, Outcome: outcome, Failure: failure}
	// An authentication service may admit everybody to some paths.
	v.IsTrusted = x.pass != nil && (x.pass.User != "" || !x.passed.HasAuth())
	v.ProbesPage = x.target != nil && x.target.probesPage()
	v.Waited = time.Since(x.begun)
	for i, w := range x.watches {
		if w != nil {
			x.p.outages.End(w, v)
			x.watches[i] = nil
		}
	}
}

// endAnsweredVisit is for a request that gets the program's answer.
func (x *exchange) endAnsweredVisit(status int) {
	x.endVisit(outage.OutcomeOf(status), ingress.Failure{Cause: ingress.CauseStatus, Status: status})
}

// endRefusedVisit is for a request that got the proxy's own answer.
func (x *exchange) endRefusedVisit() {
	switch {
	case x.status == http.StatusBadGateway:
		x.endVisit(outage.Failed, ingress.Failure{Cause: ingress.CauseBadAnswer})
	case x.status == clientGone.status, outage.OutcomeOf(x.status) == outage.Failed:
		x.endVisit(outage.Unanswered, ingress.Failure{Cause: x.causeOfNoAnswer()})
	default:
		x.endVisit(outage.Rejected, ingress.Failure{})
	}
}

// causeOfWait says why a request can't be sent yet, given the result of noteDatasets.
func causeOfWait(unconfirmable error) ingress.Cause {
	if unconfirmable != nil {
		return ingress.CauseConfirm
	}
	return ingress.CauseNoInstance
}

// causeOfNoAnswer says why the client or the proxy has given up; zero if the client may just have changed its mind.
func (x *exchange) causeOfNoAnswer() ingress.Cause {
	hasLeft := x.status == clientGone.status
	switch {
	case x.awaits == "", hasLeft && time.Since(x.begun) < outage.GiveUpAfter:
		return ""
	case x.awaits == ingress.CauseConfirm:
		return x.awaits
	case errors.Is(x.problem, syscall.ECONNREFUSED):
		return ingress.CauseRefused
	case errors.Is(x.problem, errDial):
		return ingress.CauseUnreachable
	case x.awaits == ingress.CauseTimeout && (x.grpc || !x.body.isRead()): // the program may be waiting for the client
		return ""
	}
	return x.awaits
}

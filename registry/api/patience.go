package api

import (
	"context"
	"net/http"
	"time"
)

// HeaderPatience asks a control machine to let a read outlast a stall of the registry. Its value is
// how long the client will wait, such as 30s; with 0s the server chooses. If that is too long for one
// request, the answer has the status 504, and the client asks again.
const HeaderPatience = "Clusterd-Patience"

// patientDeadlineMin is how far away a context's deadline must be for a read to wait. A caller with
// less time is better served by an old answer than by none.
const patientDeadlineMin = 15 * time.Second

type patienceKey struct{}

// WithPatience returns a context whose reads wait for a stalled registry until the given time. After
// that time, or if it is zero, they still outlast a stall of up to 10 s.
func WithPatience(ctx context.Context, until time.Time) context.Context {
	return context.WithValue(ctx, patienceKey{}, until)
}

func setPatience(ctx context.Context, header http.Header) {
	until, isPatient := ctx.Value(patienceKey{}).(time.Time)
	deadline, hasDeadline := ctx.Deadline()
	if !isPatient || hasDeadline && time.Until(deadline) < patientDeadlineMin {
		return
	}
	header.Set(HeaderPatience, max(time.Until(until), 0).Round(time.Millisecond).String())
}

// isWorthRepeating reports whether a read has met a stalled registry, and has patience left.
func isWorthRepeating(ctx context.Context, err error) bool {
	until, _ := ctx.Value(patienceKey{}).(time.Time)
	isStalled := ExitCode(err) == ExitNoAnswer && ProblemOf(err).Status == http.StatusGatewayTimeout
	return isStalled && time.Now().Before(until)
}

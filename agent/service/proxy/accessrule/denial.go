package accessrule

import "net/http"

// Reason is the kind of a denial.
type Reason int

// The reasons, and their number.
const (
	ByAddress Reason = iota
	ByPassword
	ByRateLimit
	ByAuth
	Unavailable // the access rule can't decide
	Reasons
)

// String is the reason's label in metrics.
func (r Reason) String() string {
	return [Reasons]string{"allow", "password", "rate_limit", "auth", "unavailable"}[r]
}

// Denial is the answer to a request that may not pass.
type Denial struct {
	Reason Reason
	Status int
	Header http.Header
	Body   []byte
	detail string
}

// Error is for the log. Unlike the body, it may name secrets and addresses.
func (d *Denial) Error() string { return d.detail }

func deny(reason Reason, status int, text string) *Denial {
	header := http.Header{"Content-Type": {"text/plain; charset=utf-8"}, "Cache-Control": {"no-store"}}
	return &Denial{Reason: reason, Status: status, Header: header, Body: []byte(text + "\n"), detail: text}
}

func unavailable(detail string) *Denial {
	denied := deny(Unavailable, http.StatusServiceUnavailable, "access to the service can't be checked")
	denied.detail = detail
	return denied
}

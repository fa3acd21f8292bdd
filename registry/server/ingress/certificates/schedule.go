package certificates

import (
	"hash/crc32"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	// OwnLifetime is how long a certificate of the cluster's own authority is valid.
	OwnLifetime = 90 * 24 * time.Hour
	// RetryMax is the longest pause between two orders for a host, unless a rate limit asks for more.
	RetryMax = 4 * time.Hour
	// rateLimitMax bounds the pause that a rate limit may ask for.
	rateLimitMax = 7 * 24 * time.Hour
	// skewMax is how far the clocks of control machines may differ.
	skewMax    = time.Hour
	problemMax = 1000
)

// dueUnixMs returns when a record's next step is due. It disregards times that only a clock can
// have written that was ahead, and was corrected since.
func dueUnixMs(c *registry.HostCertificate, issued bool, step ingress.Step, now time.Time) (due int64) {
	if c.RetryUnixMs <= now.Add(rateLimitMax+skewMax).UnixMilli() {
		due = c.RetryUnixMs
	}
	// An ACME server dates its certificates itself.
	if issued && (step != ingress.StepSign || c.IssuedUnixMs <= now.Add(skewMax).UnixMilli()) {
		due = max(due, c.RenewUnixMs)
	}
	return due
}

// noteIssued makes a record describe a new certificate. It is renewed when a third of its lifetime is left.
func noteIssued(c *registry.HostCertificate, b bundle, sealed []byte, now time.Time) {
	c.Sealed, c.Issuer = sealed, b.issuer()
	c.IssuedUnixMs, c.ExpiresUnixMs = now.UnixMilli(), b.leaf.NotAfter.UnixMilli()
	c.RenewUnixMs = c.ExpiresUnixMs - (c.ExpiresUnixMs-c.IssuedUnixMs)/3
	c.WindowStartUnixMs, c.WindowEndUnixMs = 0, 0
	c.Problem, c.Failures, c.RetryUnixMs = "", 0, 0
}

// noteWindow moves the renewal into the authority's window, and reports whether that is news.
// Certificates spread over the window. A wrong window leads neither to an expiry nor to a loop of orders.
func noteWindow(c *registry.HostCertificate, w ingress.Window) bool {
	start, end := w.Start.UnixMilli(), w.End.UnixMilli()
	if w.Expires.UnixMilli() != c.ExpiresUnixMs || end <= start || start == c.WindowStartUnixMs && end == c.WindowEndUnixMs {
		return false
	}
	c.WindowStartUnixMs, c.WindowEndUnixMs = start, end
	tenth := (c.ExpiresUnixMs - c.IssuedUnixMs) / 10
	earliest, latest := c.IssuedUnixMs+min(tenth, time.Hour.Milliseconds()), c.ExpiresUnixMs-tenth
	start, end = min(max(start, earliest), latest), min(max(end, earliest), latest)
	c.RenewUnixMs = start + (end-start)*int64(crc32.ChecksumIEEE(c.Sealed)%1000)/1000
	return true
}

// noteFailure makes a record say why an order failed, and when the next is due.
func noteFailure(c *registry.HostCertificate, o ingress.Outcome, now time.Time) {
	// An attempt may fail both kinds of challenge. Let's Encrypt allows five failed challenges for a
	// name, and one more every 12 minutes.
	pauses := []time.Duration{2 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, RetryMax}
	if !o.Refused {
		pauses = []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute}
	}
	pause := max(pauses[min(int(c.Failures), len(pauses)-1)], min(o.NotBefore.Sub(now), rateLimitMax))
	c.Problem, c.Failures, c.RetryUnixMs = oneLine(o.Problem, problemMax), c.Failures+1, now.Add(pause).UnixMilli()
}

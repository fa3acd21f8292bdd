package releaser

import (
	"hash/fnv"
	"io"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
)

// checkConsent refuses a release that ends protections without its author's consent. u may be nil.
func (d *draft) checkConsent(u *api.Unprotection) error {
	switch {
	case u == nil, d.Caller.Operation != "": // an operation has had this check before it stopped any unit
		return nil
	case d.queued == nil:
		return d.Consent.Check(u)
	}
	isNew := func(hash uint64) bool { return !slices.Contains(d.queued.GetShownLosses(), hash) }
	if slices.ContainsFunc(agreedLosses(u), isNew) {
		return unprotect.Refusal(u)
	}
	return nil
}

// agreedLosses returns the hashes by which a waiting release remembers its losses. u may be nil.
func agreedLosses(u *api.Unprotection) (hashes []uint64) {
	if u == nil {
		return nil
	}
	for _, loss := range u.Losses {
		sum := fnv.New64a()
		_, _ = io.WriteString(sum, loss.Text) // a hash takes every write
		hashes = append(hashes, sum.Sum64())
	}
	return hashes
}

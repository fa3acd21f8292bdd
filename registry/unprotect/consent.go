package unprotect

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// In returns the losses of a change in a cluster; nil if it has none.
func In(view registry.View, c Change) *api.Unprotection {
	found := Judge(c)
	if len(found) == 0 {
		return nil
	}
	return &api.Unprotection{Losses: found, Strict: registry.IsStrict(view)}
}

// Check refuses losses unless the header of their request lets them pass. u may be nil.
func Check(header http.Header, u *api.Unprotection) error { return Waive(header, Refusal(u)) }

// Refusal is the error for losses that nobody has agreed to; nil if u is.
func Refusal(u *api.Unprotection) error {
	if u == nil {
		return nil
	}
	texts := make([]string, len(u.Losses))
	for i, loss := range u.Losses {
		texts[i] = loss.Text
	}
	why := "nobody has agreed to that"
	if u.Strict {
		why = "this cluster is strict"
	}
	refusal := api.ProblemOf(api.Unprotects.Errorf("the change %s; %s, so it is refused; if you mean it, add --unprotect (clusterctl 0.5 or later)",
		strings.Join(texts, ", and "), why))
	refusal.Unprotects = u
	return refusal
}

// Waive returns nil in place of a [Refusal] whose losses a request's header lets pass. It returns any
// other error as it is.
func Waive(header http.Header, err error) error {
	refusal, isProblem := errors.AsType[*api.Problem](err)
	if !isProblem || refusal.Unprotects == nil {
		return err
	}
	switch u := refusal.Unprotects; {
	case says(header, u.Digest()):
		return nil
	case says(header, api.UnprotectAsk), u.Strict && !IsGiven(header):
		return err
	}
	return nil
}

// IsGiven reports whether a request allows all losses, as --unprotect does.
func IsGiven(header http.Header) bool { return says(header, api.UnprotectYes) }

// Given returns the header of a request that allows all losses.
func Given() http.Header { return http.Header{api.HeaderUnprotect: {api.UnprotectYes}} }

func says(header http.Header, word string) bool {
	return slices.Contains(strings.Split(strings.ReplaceAll(header.Get(api.HeaderUnprotect), " ", ""), ","), word)
}

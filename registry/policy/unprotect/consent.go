package unprotect

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// In returns the losses of a change; nil if it has none.
func In(c Change) *api.Unprotection {
	found := Judge(c)
	if len(found) == 0 {
		return nil
	}
	return &api.Unprotection{Losses: found, PreviousStrict: api.PreviousStrict{Strict: true}}
}

// Check refuses losses unless the header of their request names them all. u may be nil.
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
	refusal := api.ProblemOf(api.Unprotects.Errorf("this %s; if you mean it, add %s", strings.Join(texts, ", and "), Flag(u.Subjects())))
	refusal.Unprotects = u
	return refusal
}

// Flag returns clusterctl's flag that gives consent, as a word of a shell.
func Flag(subjects api.Subjects) string { return "--unprotect=" + phrase.ShellWord(string(subjects)) }

// Waive returns nil in place of a [Refusal] whose losses a request's header names. It returns any
// other error as it is.
func Waive(header http.Header, err error) error {
	refusal, isProblem := errors.AsType[*api.Problem](err)
	if !isProblem || refusal.Unprotects == nil {
		return err
	}
	named := api.SubjectsIn(header)
	isUnnamed := func(loss api.Loss) bool { return !named.Has(loss.Subject) }
	_, isChecked := header[checkedKey]
	areAllNamed := !api.ReviewsLosses(header) && !slices.ContainsFunc(refusal.Unprotects.Losses, isUnnamed)
	if isChecked || areAllNamed || named.Has(refusal.Unprotects.Digest()) {
		return nil
	}
	return err
}

// checkedKey is no valid name of a header, so no client can send it.
const checkedKey = "losses checked"

// Checked returns the header for the server's own steps of a change whose losses have passed [Check].
func Checked() http.Header { return http.Header{checkedKey: nil} }

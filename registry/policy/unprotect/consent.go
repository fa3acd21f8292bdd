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

// Consent says to which losses the author of a change has agreed. The zero value agrees to none.
type Consent struct {
	// Subjects may lose their protections. The digest of all losses of a change may stand for them.
	Subjects api.Subjects
	// NeedsDigest says that the author reviews all losses, so that only their digest lets them pass.
	NeedsDigest bool
	// IsChecked lets all losses pass. It is for the later steps of a change that has passed [Consent.Check]
	// as a whole. No request can set it.
	IsChecked bool
}

// ConsentIn reads the consent from the header of a request.
func ConsentIn(header http.Header) Consent {
	return Consent{Subjects: api.SubjectsIn(header), NeedsDigest: api.ReviewsLosses(header)}
}

// Check refuses losses unless the consent covers them all. u may be nil.
func (c Consent) Check(u *api.Unprotection) error { return c.Waive(Refusal(u)) }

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

// Waive returns nil in place of a [Refusal] whose losses the consent covers. It returns any other error
// as it is.
func (c Consent) Waive(err error) error {
	refusal, isProblem := errors.AsType[*api.Problem](err)
	if !isProblem || refusal.Unprotects == nil {
		return err
	}
	isUnnamed := func(loss api.Loss) bool { return !c.Subjects.Has(loss.Subject) }
	areAllNamed := !c.NeedsDigest && !slices.ContainsFunc(refusal.Unprotects.Losses, isUnnamed)
	if c.IsChecked || areAllNamed || c.Subjects.Has(refusal.Unprotects.Digest()) {
		return nil
	}
	return err
}

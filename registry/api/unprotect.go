package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Loss is a protection that a change ends.
type Loss struct {
	Kind    string `json:"kind"`    // guard, standby, backups, confirm, data, secret or port; more may come
	Subject string `json:"subject"` // a route, a volume, a secret or a unit; consent names it
	Text    string `json:"text"`    // for people, such as "ends the backups of pgdata"
}

// Unprotection is all that one change would end.
type Unprotection struct {
	Losses []Loss `json:"losses"`
	PreviousStrict
}

// Digest identifies the losses, so that an agreement covers no others.
func (u Unprotection) Digest() string {
	sum := sha256.New()
	for _, loss := range u.Losses {
		fmt.Fprintln(sum, loss.Text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// Subjects returns the names that consent to all losses must have.
func (u Unprotection) Subjects() (subjects Subjects) {
	for _, loss := range u.Losses {
		subjects = subjects.With(loss.Subject)
	}
	return subjects
}

// Subjects are the subjects of losses, with commas between them, as in --unprotect.
type Subjects string

// Has reports whether a subject is among them. The path of a route may have commas of its own.
func (s Subjects) Has(subject string) bool {
	return subject != "" && strings.Contains(","+string(s)+",", ","+subject+",")
}

// With returns them with a further subject.
func (s Subjects) With(subject string) Subjects {
	if s.Has(subject) {
		return s
	}
	return Subjects(strings.Trim(string(s)+","+subject, ","))
}

// PublicPort is a published port that a change opens to other hosts.
type PublicPort struct {
	Unit unit.Name `json:"unit"`
	Port string    `json:"port"` // such as "5432/tcp"
	Text string    `json:"text"` // for people
}

// OpenAccess is a way to a unit that is open only because its text is from before the way was closed by default.
type OpenAccess struct {
	What string `json:"what"` // for people, such as "port 8080/tcp is open past the firewall"
	Keep string `json:"keep"` // the change of the file that keeps it open; empty: there is none
}

// KeptProtection is a unit that keeps some of its present protections in a rollback.
type KeptProtection struct {
	Unit  unit.Name `json:"unit"`
	Keeps []string  `json:"keeps"` // for people, such as "Copies=2"
	File  []byte    `json:"file"`  // the text that it gets in place of the earlier one
	// Secrets are the revisions that it gets in place of earlier ones.
	Secrets map[string]uint64 `json:"secrets,omitempty"`
	// Subjects are what consent must name for the unit to get all of its earlier version.
	Subjects Subjects `json:"subjects,omitempty"`
}

// DroppedGuard is a guard that a route would have inherited, had its own line not replaced it.
type DroppedGuard struct {
	Route string `json:"route"`
	Guard string `json:"guard"` // for people
}

// HeaderUnprotect has the [Subjects] whose losses a request agrees to, or the [Unprotection.Digest] of all
// its losses.
const HeaderUnprotect = "Clusterd-Unprotect"

// unprotectAsk, in [HeaderUnprotect], says that the client reviews all losses, also those of its subjects.
const unprotectAsk = "ask"

func unprotectWords(header http.Header) []string {
	return strings.Split(strings.ReplaceAll(header.Get(HeaderUnprotect), " ", ""), ",")
}

// SubjectsIn reads [HeaderUnprotect].
func SubjectsIn(header http.Header) Subjects {
	isReserved := func(word string) bool { return word == unprotectAsk || word == yesOfPrevious }
	return Subjects(strings.Join(slices.DeleteFunc(unprotectWords(header), isReserved), ","))
}

// ReviewsLosses reports whether only a digest lets a request's losses pass.
func ReviewsLosses(header http.Header) bool {
	return slices.Contains(unprotectWords(header), unprotectAsk)
}

// Consent says what a client does about changes that end protections. Without one, the cluster refuses
// them with the error [Unprotects].
type Consent struct {
	// Subjects may lose their protections. A rollback then also takes their present protections back.
	Subjects Subjects
	// Review sees the losses of a call before anything changes. It returns nil to go on, or the call's
	// error. It may be nil.
	Review func(context.Context, Unprotection) error

	agreed string // the digest of the losses that Review has accepted for this call
}

type consentKey struct{}

// WithConsent returns a context whose calls have this consent.
func WithConsent(ctx context.Context, c Consent) context.Context {
	return context.WithValue(ctx, consentKey{}, c)
}

// ConsentOf returns the consent of a context; the zero value if it has none.
func ConsentOf(ctx context.Context) Consent {
	c, _ := ctx.Value(consentKey{}).(Consent)
	return c
}

func setConsent(ctx context.Context, header http.Header) {
	c := ConsentOf(ctx)
	words := c.Subjects.With(c.agreed)
	if c.Review != nil {
		words = words.With(unprotectAsk)
	}
	if words != "" {
		header.Set(HeaderUnprotect, string(words))
	}
}

// askWithConsent is ask for a call that may end protections. A refusal has changed nothing, so the
// call is made again once its losses are agreed.
func (c *Client) askWithConsent(ctx context.Context, s Spec, in any) (*http.Response, error) {
	consent := ConsentOf(ctx)
	for {
		res, err := c.ask(ctx, s.Method, s.Path, "", in)
		refusal, isProblem := errors.AsType[*Problem](err)
		if !isProblem || refusal.Unprotects == nil || consent.Review == nil {
			return res, err
		}
		digest := refusal.Unprotects.Digest()
		if digest == consent.agreed { // something between the two has dropped the header
			return nil, err
		}
		if err := consent.Review(ctx, *refusal.Unprotects); err != nil {
			return nil, err
		}
		consent.agreed = digest
		ctx = WithConsent(ctx, consent)
	}
}

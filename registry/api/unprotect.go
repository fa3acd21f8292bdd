package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Loss is a protection that a change ends.
type Loss struct {
	Kind    string `json:"kind"`    // guard, standby, backups, confirm, data or secret; later releases may add others
	Subject string `json:"subject"` // a route, a volume or a secret
	Text    string `json:"text"`    // for people, such as "ends the backups of pgdata"
}

// Unprotection is all that one change would end.
type Unprotection struct {
	Losses []Loss `json:"losses"`
	Strict bool   `json:"strict,omitempty"` // the cluster refuses the change without consent
}

// Digest identifies the losses, so that an agreement covers no others.
func (u Unprotection) Digest() string {
	sum := sha256.New()
	for _, loss := range u.Losses {
		fmt.Fprintln(sum, loss.Text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// PublicPort is a published port that a change opens to all networks of a machine.
type PublicPort struct {
	Unit unit.Name `json:"unit"`
	Port string    `json:"port"` // such as "5432/tcp"
	Text string    `json:"text"` // for people
}

// KeptProtection is a unit that keeps some of its present protections in a rollback.
type KeptProtection struct {
	Unit  unit.Name `json:"unit"`
	Keeps []string  `json:"keeps"` // for people, such as "Copies=2"
	File  []byte    `json:"file"`  // the text that it gets in place of the earlier one
}

// DroppedGuard is a guard that a route would have inherited, had its own line not replaced it.
type DroppedGuard struct {
	Route string `json:"route"`
	Guard string `json:"guard"` // for people
}

// HeaderUnprotect has a request's consent to losses, in words with commas between them.
const HeaderUnprotect = "Clusterd-Unprotect"

// The words of [HeaderUnprotect]. Any other word is the [Unprotection.Digest] of agreed losses.
const (
	UnprotectYes = "yes" // see Consent.Given
	UnprotectAsk = "ask" // any cluster refuses the losses that are not agreed, whatever else the header says
)

// Consent says what a client does about changes that end protections. Without one, a strict cluster
// refuses them with the error [Unprotects], and other clusters carry them out.
type Consent struct {
	// Given allows all losses. A rollback then also takes the present protections back.
	Given bool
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
	var words []string
	if c.Given {
		words = append(words, UnprotectYes)
	}
	if c.Review != nil {
		words = append(words, UnprotectAsk)
	}
	if c.agreed != "" {
		words = append(words, c.agreed)
	}
	if len(words) > 0 {
		header.Set(HeaderUnprotect, strings.Join(words, ","))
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

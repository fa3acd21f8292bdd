package api

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit/lib/silence"
)

// Call declares one call of the API, with a request body of type In and an answer of type
// Out, both JSON. The client's request, the server's route, the check of the caller's role
// and the OpenAPI entry all come from it. For example:
//
//	var ListCall = api.Call[api.None, Images]{Method: "GET", Path: "/images", Allow: api.ForViewers, Summary: "Pushed images"}
//
// A declaration of constants costs nothing when a program starts. It is never changed.
type Call[In, Out any] Spec

// None is the In of a call without a body, and the Out of one whose answer is not JSON.
type None struct{}

// Spec is a [Call] without its types.
type Spec struct {
	Method string
	Path   string // after PathPrefix, with {parameters}
	Query  string // the query's parameters, separated by spaces; "name..." may be repeated
	// Allow is who may make the call; zero: nobody.
	Allow Roles
	// Audit is the message in the audit log when a person has changed something with the
	// call; empty: it only reads.
	Audit   string
	Summary string // for the OpenAPI document
	// Media is the answer's content type; empty: JSON, or no content if Out is None.
	Media string
	// Upgrade is the protocol that the connection changes to; empty: it stays with HTTP.
	Upgrade string
	Scope   Scope
}

// Content types of answers.
const (
	MediaJSON   = "application/json"
	MediaLines  = "application/x-ndjson" // one Out on each line
	MediaText   = "text/plain"
	MediaBinary = "application/octet-stream"
)

// Scope says which machines answer a call.
type Scope uint8

// The scopes.
const (
	Forwarded   Scope = iota // control machines; others forward the call for their local callers
	ControlOnly              // control machines; it is not forwarded, because the caller's own certificate counts
	EachMachine              // every machine, for itself
)

// Roles is a set of callers. Sets are combined with |.
type Roles uint8

const (
	viewerRole Roles = 1 << iota
	operatorRole
	adminRole
	machineRole
	controlRole
	strangerRole
	deployerRole
)

// The callers that a call may allow. A person's role includes the lower ones. A machine that
// was removed may do nothing, whatever a call allows.
const (
	// ForAdmins is for deciding who belongs to the cluster, and for backups, which hold its keys.
	ForAdmins = adminRole
	// ForOperators is for changing units, their secrets and volumes, and settings of machines.
	ForOperators = operatorRole | ForAdmins
	// ForViewers is for reading everything except secrets. Their names do appear in unit files,
	// events and snapshots.
	ForViewers   = viewerRole | ForOperators
	ForControl   = controlRole
	ForMachines  = machineRole | ForControl
	ForStrangers = strangerRole
	// ForDeployers is added to calls whose handlers keep the caller to its own sets.
	ForDeployers = deployerRole
)

// Stranger is the role of a TLS client whose certificate is not the cluster's.
const Stranger apitypes.Role = "stranger"

// roleOrder is the role of each bit.
func roleOrder() []apitypes.Role {
	return []apitypes.Role{
		apitypes.Viewer, apitypes.Operator, apitypes.Admin,
		apitypes.Machine, apitypes.Control, Stranger, apitypes.Deployer,
	}
}

// Has reports whether a role is in the set.
func (r Roles) Has(role apitypes.Role) bool {
	bit := slices.Index(roleOrder(), role)
	return bit >= 0 && r&(1<<bit) != 0
}

// String lists the roles, with "or" between them.
func (r Roles) String() string {
	var words []string
	for _, role := range roleOrder() {
		if r.Has(role) {
			words = append(words, string(role))
		}
	}
	return strings.Join(words, " or ")
}

// The methods of Call are not inlined. Each package that sees a call would compile their bodies
// again for it, and there are hundreds of calls.

// At returns the call with the next parameter of its path filled in.
//
//go:noinline
func (k Call[In, Out]) At(value string) Call[In, Out] {
	k.Path = fillParameter(k.Path, value)
	return k
}

func fillParameter(path, value string) string {
	before, rest, _ := strings.Cut(path, "{")
	_, after, _ := strings.Cut(rest, "}")
	return before + url.PathEscape(value) + after
}

// With returns the call with a query parameter for each of the values.
//
//go:noinline
func (k Call[In, Out]) With(key string, values ...string) Call[In, Out] {
	k.Path = addQuery(k.Path, url.Values{key: values})
	return k
}

func addQuery(path string, values url.Values) string {
	switch query := values.Encode(); {
	case query == "":
		return path
	case strings.Contains(path, "?"):
		return path + "&" + query
	default:
		return path + "?" + query
	}
}

// Open makes the call and returns the response, whose status is good. The caller closes its
// body.
//
//go:noinline
func (k Call[In, Out]) Open(ctx context.Context, c *Client, in In) (*http.Response, error) {
	return c.ask(ctx, k.Method, k.Path, k.Upgrade, in)
}

// Do makes the call and returns its answer.
//
//go:noinline
func (k Call[In, Out]) Do(ctx context.Context, c *Client, in In) (out Out, err error) {
	err = c.Decode(ctx, Spec(k), in, &out)
	return out, err
}

// Send makes a call whose answer has no content.
//
//go:noinline
func (k Call[In, Out]) Send(ctx context.Context, c *Client, in In) error {
	return c.Decode(ctx, Spec(k), in, &None{})
}

// Copy makes the call, copies its streamed answer to w, and returns the exit code or the
// error at the stream's end.
//
//go:noinline
func (k Call[In, Out]) Copy(ctx context.Context, c *Client, in In, w io.Writer) (exit int, err error) {
	res, err := k.Open(ctx, c, in)
	if err != nil {
		return 0, err
	}
	return copyStream(ctx, res, w)
}

// Lines makes a call whose answer has one value on each line, and yields them. An error is the
// last thing yielded, and begins with verb if the connection is lost or has been silent for
// c.SilenceMax: a machine that is gone may not close it.
//
//go:noinline
func (k Call[In, Out]) Lines(ctx context.Context, c *Client, in In, verb string) iter.Seq2[Out, error] {
	return DecodeLines[Out](ctx, c, Spec(k), in, verb)
}

// DecodeLines is [Call.Lines] for a call without its types.
func DecodeLines[Out any](ctx context.Context, c *Client, s Spec, in any, verb string) iter.Seq2[Out, error] {
	return func(yield func(Out, error) bool) {
		var out, none Out
		err := c.lines(ctx, s, in, verb, &out, func() bool {
			line := out
			out = none
			return yield(line, nil)
		})
		if err != nil {
			yield(none, err)
		}
	}
}

// lines reads each line into out, and calls more until that returns false. It has no type
// parameters, because a program has a copy of generic code for each call that is declared.
func (c *Client) lines(ctx context.Context, s Spec, in any, verb string, out any, more func() bool) error {
	listening, hangUp := context.WithCancel(ctx)
	defer hangUp()
	res, err := c.ask(listening, s.Method, s.Path, s.Upgrade, in)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	lines := json.NewDecoder(silence.Limit(res.Body, c.SilenceMax, hangUp))
	for {
		switch err := lines.Decode(out); {
		case errors.Is(err, io.EOF):
			return trailerError(res)
		case ctx.Err() != nil:
			return ctx.Err()
		case listening.Err() != nil:
			c.forgetAnswers()
			return NoAnswer("%s: nothing was received for %v; try again", verb, c.SilenceMax)
		case err != nil:
			return NoAnswer("%s: %v; try again", verb, err)
		case !more():
			return nil
		}
	}
}

// Decode is [Call.Do] for a call without its types: it reads the answer into out.
func (c *Client) Decode(ctx context.Context, s Spec, in, out any) error {
	res, err := c.askWithConsent(ctx, s, in)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusNoContent {
		return nil
	}
	if err := json.NewDecoder(res.Body).Decode(out); err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return NoAnswer("read answer to %s %s: %v; try again", s.Method, s.Path, err)
	}
	return nil
}

// Download copies an answer that is a file, and so has no trailer, to w.
func Download(ctx context.Context, c *Client, k Call[None, None], w io.Writer) error {
	res, err := k.Open(ctx, c, None{})
	if err != nil {
		return err
	}
	defer res.Body.Close()
	_, err = io.Copy(w, res.Body)
	return err
}

// optional is the value of a query parameter that is left out if it is empty.
func optional[T ~string](value T) []string {
	if value == "" {
		return nil
	}
	return []string{string(value)}
}

// errorOf drops the exit code of a stream that has none.
func errorOf(_ int, err error) error { return err }

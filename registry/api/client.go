package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/silence"
)

// Client calls the API of a cluster. It is safe for concurrent use. Its errors
// are Problems or wrap the context's; ExitCode tells what to exit with.
type Client struct {
	endpoints []endpoint
	last      *atomic.Int32 // the endpoint that answered last, where the next call begins
	token     string        // see WithToken
	options   Options
	// SilenceMax is how long a watch may be silent before its connection counts as lost.
	SilenceMax time.Duration
	// StartWait is how long a call waits for a control machine that is only starting.
	StartWait time.Duration
	// Starting is called when a call has waited like this for a second. It may be nil.
	Starting func()
	// Asked is called for each request, with its result and duration. It may be nil.
	Asked func(request string, took time.Duration, err error)
}

// Dial makes a client for one or more endpoints, separated by commas and tried
// in turn: unix:///path of a socket, https://host:port or ssh://user@host. It connects to
// nothing yet. The TLS configuration, usually pki's, serves https endpoints
// and may be nil without them.
func Dial(endpoints string, config *tls.Config) (*Client, error) {
	return DialWith(endpoints, Options{TLS: config})
}

// DialWith is [Dial] with more settings.
func DialWith(endpoints string, o Options) (*Client, error) {
	c := &Client{last: new(atomic.Int32), options: o, SilenceMax: 5 * WatchBeat}
	for name := range strings.SplitSeq(endpoints, ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}
		e, err := newEndpoint(name, o)
		if err != nil {
			return nil, err
		}
		e.cluster, e.server = o.Cluster, new(atomic.Pointer[Version])
		e.person = o.Person
		e.isTooOld = new(atomic.Bool)
		c.endpoints = append(c.endpoints, e)
	}
	if len(c.endpoints) == 0 {
		return nil, BadRequest("endpoint is empty; give unix:///run/clusterd/clusterd.sock or https://host:7421")
	}
	return c, nil
}

// WithToken returns a client that presents the token of a web session with each call. It shares
// the connections of c.
func (c *Client) WithToken(token string) *Client {
	return &Client{endpoints: c.endpoints, last: c.last, options: c.options, token: token, SilenceMax: c.SilenceMax, StartWait: c.StartWait, Starting: c.Starting, Asked: c.Asked}
}

// Close ends idle connections.
func (c *Client) Close() {
	for _, e := range c.endpoints {
		e.http.CloseIdleConnections()
	}
}

// CallsAtOnce is how many calls are worth making side by side. Over ssh that is one, because each
// further connection is a login, which may ask for a password.
func (c *Client) CallsAtOnce() int {
	if slices.ContainsFunc(c.endpoints, func(e endpoint) bool { return strings.HasPrefix(e.name, "ssh://") }) {
		return 1
	}
	return 4
}

// Version returns the version of the clusterd that answers.
func (c *Client) Version(ctx context.Context) (Version, error) {
	return VersionCall.Do(ctx, c, None{})
}

// Units lists the units whose names match one of the globs, or all, sorted by
// name.
func (c *Client) Units(ctx context.Context, globs ...string) (Units, error) {
	return UnitsCall.With("name", globs...).Do(ctx, c, None{})
}

// UnitsOfSet lists the units that belong to a set, sorted by name.
func (c *Client) UnitsOfSet(ctx context.Context, set string) (Units, error) {
	return UnitsCall.With("set", set).Do(ctx, c, None{})
}

// Unit returns one unit. An unknown unit is an error with ExitUnknown.
func (c *Client) Unit(ctx context.Context, name unit.Name) (Unit, error) {
	return UnitCall.At(string(name)).Do(ctx, c, None{})
}

// History returns the stored versions of a unit. An unknown unit is an error with
// ExitUnknown.
func (c *Client) History(ctx context.Context, name unit.Name) (History, error) {
	return HistoryCall.At(string(name)).Do(ctx, c, None{})
}

// File is a unit file, byte for byte as it was submitted.
func (c *Client) File(ctx context.Context, hash unit.Hash) ([]byte, error) {
	var text bytes.Buffer
	err := Download(ctx, c, FileCall.At(string(hash)), &text)
	return text.Bytes(), err
}

// Machines lists the machines, sorted by id.
func (c *Client) Machines(ctx context.Context) (Machines, error) {
	return MachinesCall.Do(ctx, c, None{})
}

// MachinesUncounted is Machines without the unit counts: counting takes longer
// than all the rest.
func (c *Client) MachinesUncounted(ctx context.Context) (Machines, error) {
	return MachinesCall.With("count", "no").Do(ctx, c, None{})
}

// Watch yields the units as they are, one each and in the order of names, then
// each again whenever it changes, with Known false and no States once it is
// nowhere. It ends with the context's error, or when the connection is lost or
// nothing was heard over it for 10 s, never by itself.
func (c *Client) Watch(ctx context.Context, names ...unit.Name) iter.Seq2[Unit, error] {
	return func(yield func(Unit, error) bool) {
		listening, hangUp := context.WithCancel(ctx)
		defer hangUp()
		res, err := WatchCall.Open(listening, c, WatchRequest{Names: names})
		if err != nil {
			yield(Unit{}, err)
			return
		}
		defer res.Body.Close()
		lines := json.NewDecoder(silence.Limit(res.Body, c.SilenceMax, hangUp))
		for {
			var u Unit
			if err := lines.Decode(&u); err != nil {
				if ctx.Err() != nil {
					err = ctx.Err()
				} else if listening.Err() != nil {
					c.forgetAnswers()
					err = NoAnswer("watch units: nothing was received for %v; try again", c.SilenceMax)
				} else if end := trailerError(res); end != nil {
					err = end
				} else {
					err = NoAnswer("watch units: connection lost: %v; try again", err)
				}
				yield(Unit{}, err)
				return
			}
			if !yield(u, nil) {
				return
			}
		}
	}
}

// forgetAnswers makes the next call check first which endpoints answer.
func (c *Client) forgetAnswers() {
	for _, e := range c.endpoints {
		e.answered.Store(false)
	}
}

// WatchRequest names the units a watch is about.
type WatchRequest struct {
	Names []unit.Name `json:"names"`
}

// Journal copies the unit's journal to w, from the machine it is on; machine
// chooses among several and may otherwise be empty.
func (c *Client) Journal(ctx context.Context, name unit.Name, machine apitypes.MachineID, o JournalOptions, w io.Writer) error {
	return errorOf(o.AddTo(JournalCall).At(string(name)).With("machine", optional(machine)...).Copy(ctx, c, None{}, w))
}

// Status copies what systemd says of the unit to w, as systemctl status does,
// and returns that command's exit code. For a unit on several machines it shows
// one machine after the other, unless machine names one.
func (c *Client) Status(ctx context.Context, name unit.Name, machine apitypes.MachineID, w io.Writer) (int, error) {
	return StatusCall.At(string(name)).With("machine", optional(machine)...).Copy(ctx, c, None{}, w)
}

// UnitText is a unit's file as a machine has it, which may differ from the cluster's.
func (c *Client) UnitText(ctx context.Context, name unit.Name, m apitypes.MachineID) ([]byte, error) {
	var text bytes.Buffer
	err := Download(ctx, c, UnitTextCall.At(string(name)).With("machine", string(m)), &text)
	return text.Bytes(), err
}

// Verify copies what systemd says of a unit file to w, in the form that Local
// uses; a file that the cluster would refuse anyway is an error of ExitUsage.
func (c *Client) Verify(ctx context.Context, r VerifyRequest, w io.Writer) (int, error) {
	return VerifyCall.Copy(ctx, c, r, w)
}

// RemoveMachine takes a machine out of the cluster. One that is alive is
// refused unless force is set. The answer waits until etcd can do without it, for 15 s
// at most.
func (c *Client) RemoveMachine(ctx context.Context, m apitypes.MachineID, force bool) (Removal, error) {
	call := RemoveMachineCall.At(string(m))
	if force {
		call = call.With("force", "true")
	}
	return call.Do(ctx, c, None{})
}

// SetMachine changes a machine's settings.
func (c *Client) SetMachine(ctx context.Context, m apitypes.MachineID, change SettingsChange) error {
	return SetMachineCall.At(string(m)).Send(ctx, c, change)
}

// ConfirmDead says that a machine which has lost its lease is dead, so that its
// units move at once, also while too many others are missing.
func (c *Client) ConfirmDead(ctx context.Context, m apitypes.MachineID) error {
	return ConfirmDeadCall.At(string(m)).Send(ctx, c, None{})
}

// Promote makes a machine a control machine. It returns before the change is made.
func (c *Client) Promote(ctx context.Context, m apitypes.MachineID) error {
	return PromoteCall.At(string(m)).Send(ctx, c, None{})
}

// Demote makes another machine take a control machine's place, and keeps this one from
// being chosen again. It returns before the change is made.
func (c *Client) Demote(ctx context.Context, m apitypes.MachineID) error {
	return DemoteCall.At(string(m)).Send(ctx, c, None{})
}

// MachineUnits lists the units that are on a machine, or are to be, by name.
func (c *Client) MachineUnits(ctx context.Context, m apitypes.MachineID) (Units, error) {
	return MachineUnitsCall.At(string(m)).Do(ctx, c, None{})
}

// Snapshot copies the cluster as it is now to w, for package snapshot to read.
func (c *Client) Snapshot(ctx context.Context, w io.Writer) error {
	return Download(ctx, c, SnapshotCall, w)
}

// Simulate says what would come of a scenario. It changes nothing.
func (c *Client) Simulate(ctx context.Context, s Scenario) (Prospect, error) {
	return SimulateCall.Do(ctx, c, s)
}

// Move asks that a unit move to a machine. The answer is the unit as it was
// before, with the Revision of the wish: see Unit.Wish for what becomes of it.
func (c *Client) Move(ctx context.Context, name unit.Name, m apitypes.MachineID) (Unit, error) {
	return MoveCall.At(string(name)).Do(ctx, c, MoveRequest{Machine: string(m)})
}

// Explain says why a unit is where it is, or where it would be.
func (c *Client) Explain(ctx context.Context, r ExplainRequest) (Explanation, error) {
	return ExplainCall.Do(ctx, c, r)
}

// CreateToken makes a join token.
func (c *Client) CreateToken(ctx context.Context, r TokenRequest) (TokenReply, error) {
	return CreateTokenCall.Do(ctx, c, r)
}

// Renew gets a new certificate for the client's own identity.
func (c *Client) Renew(ctx context.Context, r RenewRequest) (Renewed, error) {
	return RenewCall.Do(ctx, c, r)
}

// AddTo returns a call with the options in its query.
func (o JournalOptions) AddTo(call Call[None, None]) Call[None, None] {
	if o.Follow {
		call = call.With("follow", "true")
	}
	return call.With("lines", strconv.Itoa(o.Lines)).With("output", optional(o.Output)...).With("since", optional(o.Since)...)
}

// Backup copies to w everything needed to restore the cluster, for package backup to
// encrypt.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	return Download(ctx, c, BackupCall, w)
}

// HeaderWhy says why a call is made. A header can only hold ASCII, so the value is escaped.
const HeaderWhy = "Clusterd-Why"

// ReasonMax is how many bytes of a reason are kept.
const ReasonMax = 1000

type whyKey struct{}

// WithReason returns a context whose calls say why they change something.
func WithReason(ctx context.Context, why string) context.Context {
	return context.WithValue(ctx, whyKey{}, why)
}

type sinceKey struct{}

// WithSince returns a context in which an Apply is refused if one of its units has changed
// after this revision of the registry; see Unit.Revision.
func WithSince(ctx context.Context, since apitypes.Revision) context.Context {
	return context.WithValue(ctx, sinceKey{}, since)
}

func setReason(ctx context.Context, header http.Header) {
	if why, _ := ctx.Value(whyKey{}).(string); why != "" {
		header.Set(HeaderWhy, url.QueryEscape(why))
	}
}

// Within returns a client whose calls are answered by a handler in this process, without
// streaming. Its errors use name for the endpoint.
func Within(name string, handler http.Handler) *Client {
	answered := new(atomic.Bool)
	answered.Store(true) // it is there
	here := endpoint{name: name, base: "http://clusterd", http: &http.Client{Transport: within{handler}}, answered: answered, server: new(atomic.Pointer[Version])}
	here.isTooOld = new(atomic.Bool)
	return &Client{endpoints: []endpoint{here}, last: new(atomic.Int32), SilenceMax: 5 * WatchBeat}
}

type within struct{ http.Handler }

// RoundTrip implements http.RoundTripper.
func (h within) RoundTrip(r *http.Request) (*http.Response, error) {
	a := &answer{status: http.StatusOK, header: http.Header{}}
	h.ServeHTTP(a, r)
	return &http.Response{StatusCode: a.status, Header: a.header, Trailer: a.header, Body: io.NopCloser(&a.body), Request: r}, nil
}

// answer is an http.ResponseWriter that keeps what it is given.
type answer struct {
	status int
	header http.Header
	body   bytes.Buffer
}

func (a *answer) Header() http.Header { return a.header }

func (a *answer) WriteHeader(status int) { a.status = status }

func (a *answer) Write(p []byte) (int, error) { return a.body.Write(p) }

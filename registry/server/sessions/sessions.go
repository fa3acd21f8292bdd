package sessions

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/operators"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// loginsMax is how many links, and how many sessions, one person has. A further one ends the oldest.
	loginsMax = 20
	// judgePause is the least time between two judgements of an open call.
	judgePause = 100 * time.Millisecond

	noLink    = "this link was used already, or has expired"
	noSession = "you are not logged in, or your session has ended"
)

// Handlers work on the whole cluster, also for a deployer.
type Handlers struct {
	*control.Env
	*control.Writer
}

// Routes are the calls for people's own clients.
func (h Handlers) Routes() []handler.Route {
	return []handler.Route{handler.JSON(accesscalls.LoginLinkCall, h.link)}
}

// Begin is the route of [accesscalls.BeginSessionCall].
func (h Handlers) Begin() handler.Route { return handler.JSON(accesscalls.BeginSessionCall, h.begin) }

// End is the route of [accesscalls.EndSessionCall].
func (h Handlers) End() handler.Route { return handler.Action(accesscalls.EndSessionCall, h.end) }

func (h Handlers) link(r *handler.Request, _ api.None) (*accesscalls.LoginLink, error) {
	p, err := h.Recent(r.Context())
	if err == nil && p.Stale > 0 && published(p) != (page{}) { // a link is a change, and outlasts an election
		p, err = h.Fresh(r.Context())
	}
	if err != nil {
		return nil, err
	}
	who, at := r.Caller, published(p)
	switch {
	case at == page{}:
		r.Audit.Skip = true
		return &accesscalls.LoginLink{}, nil
	case !who.ID.Role.IsPerson(): // the machine would replace the text of a 403 with its own
		return nil, &api.Problem{Status: http.StatusConflict, Exit: api.ExitRefused,
			Message: "log in to " + at.host + ": this machine has no operator's certificate; use a control machine"}
	}
	login := &registry.Login{Name: who.ID.Name, Role: string(who.ID.Role), Sets: who.Sets, IssuedUnixMs: h.Now().UnixMilli(), Host: at.host, PageCreated: at.created}
	if who.ID.Role == pki.Admin {
		login.Role = string(pki.Operator)
	}
	if who.Cert != nil {
		login.IssuedUnixMs, login.RightsEndUnixMs = pki.IssuedAt(who.Cert).UnixMilli(), who.Cert.NotAfter.UnixMilli()
		login.Serial = operators.SerialOf(who)
	}
	code, err := h.keep(r.Context(), registry.WebLinksPrefix, login, accesscalls.LoginLinkMinutes*time.Minute, "")
	if err != nil {
		return nil, err
	}
	r.Audit.Add("host", at.host)
	return &accesscalls.LoginLink{Host: at.host, Code: code}, nil
}

func (h Handlers) begin(r *handler.Request, _ api.None) (*accesscalls.Session, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	link := keyOf(registry.WebLinksPrefix, r)
	login, err := judge(p, link, noLink)
	if err != nil {
		return nil, err
	}
	token, err := h.keep(r.Context(), registry.WebSessionsPrefix, login, accesscalls.SessionHours*time.Hour, link)
	if err != nil {
		return nil, err
	}
	h.Log.Info("web session begun", "who", login.GetName(), "role", login.GetRole(), "from", "web", registry.EventKey, registry.EventChange)
	return &accesscalls.Session{Token: token}, nil
}

// keep stores a login under the hash of a new secret, in exchange for the link under the key spent, if any.
func (h Handlers) keep(ctx context.Context, prefix string, login *registry.Login, ttl time.Duration, spent string) (secret string, err error) {
	ctx, cancel := context.WithTimeout(ctx, control.WriteWait)
	defer cancel()
	lease, err := h.Store.Grant(ctx, 0, ttl)
	if err != nil {
		return "", err
	}
	secret, end := pki.NewSecret(), h.Now().Add(ttl).UnixMilli()
	login.ExpiresUnixMs = min(end, cmp.Or(login.GetRightsEndUnixMs(), end))
	var ended []registry.Record
	_, err = h.Update(ctx, func(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op, err error) {
		ended = oldest(p.View, prefix, login.GetName())
		if spent != "" {
			link, there := p.View.Get(spent)
			if !there {
				return nil, nil, api.Refused(noLink)
			}
			preconditions, ended = []registry.Precondition{{Key: spent, Modified: link.Modified}}, append(ended, link)
		}
		for _, rec := range ended {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
		return preconditions, append(ops, registry.Op{Key: prefix + pki.SecretHash(secret), Value: registry.Encode(login), Lease: lease}), nil
	})
	if err != nil {
		h.DropLease(ctx, lease)
		return "", err
	}
	for _, rec := range ended {
		h.DropLease(ctx, rec.Lease)
	}
	return secret, nil
}

// oldest returns the logins of a person that make way for another; few enough for one transaction.
func oldest(view registry.View, prefix, name string) (all []registry.Record) {
	for rec := range view.Range(registry.Prefix(prefix)) {
		if login, err := registry.Decode[registry.Login](rec); err == nil && login.GetName() == name {
			all = append(all, rec)
		}
	}
	slices.SortFunc(all, func(a, b registry.Record) int { return cmp.Compare(a.Created, b.Created) })
	return all[:min(max(len(all)+1-loginsMax, 0), loginsMax)]
}

func (h Handlers) end(r *handler.Request, _ api.None) error {
	rec, there, err := h.Read(r.Context(), keyOf(registry.WebSessionsPrefix, r))
	if err != nil || !there {
		return err
	}
	if _, err = h.Commit(r.Context(), nil, []registry.Op{{Delete: registry.Single(rec.Key)}}); err == nil {
		h.DropLease(r.Context(), rec.Lease)
	}
	return err
}

func keyOf(prefix string, r *handler.Request) string {
	return prefix + pki.SecretHash(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
}

// AsCaller calls answer with the person whose token a request presents. Its context ends when the session does.
func (h Handlers) AsCaller(r *handler.Request, answer func(context.Context, control.Caller)) error {
	key, changed := keyOf(registry.WebSessionsPrefix, r), h.Cache.Changed()
	p := h.Cached()
	if _, there := p.View.Get(key); !there && r.Header.Get("Authorization") != "" { // another control machine may just have made it
		var err error
		if p, err = h.Fresh(r.Context()); err != nil {
			return err
		}
	}
	login, err := judge(p, key, noSession)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(r.Context())
	watched := make(chan struct{})
	defer func() { end(nil); <-watched }()
	go func() {
		defer close(watched)
		end(h.awaitEnd(ctx, key, time.UnixMilli(login.GetExpiresUnixMs()), changed))
	}()
	answer(ctx, control.Caller{ID: pki.Identity{Cluster: h.Cluster, Name: login.GetName(), Role: pki.Role(login.GetRole())}, Sets: login.GetSets(), From: "web", Web: true})
	return nil
}

// awaitEnd returns why a session has ended, or nil when ctx ends.
func (h Handlers) awaitEnd(ctx context.Context, key string, expires time.Time, changed <-chan struct{}) error {
	for backoff.Sleep(ctx, judgePause) {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(expires.Sub(h.Now())):
		}
		changed = h.Cache.Changed()
		if _, err := judge(h.Cached(), key, noSession); err != nil {
			return err
		}
	}
	return nil
}

package affinity

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/registry/ingress"
)

// versionSeconds is the life of a version's cookie. Afterwards the position decides again.
const versionSeconds = 600

// Plan has the ready instances of one route, each as the caller's T. It is never changed.
type Plan[T comparable] struct {
	cookie   string // its name
	sticky   bool
	members  map[T]member
	all      []T
	replicas []string // the version that each replica counts for, sorted
	isEnding bool     // at most one replica is outgoing
}

type member struct {
	id       string // in a sticky cookie; it reveals neither unit nor machine
	version  string
	outgoing bool
}

// replica is a unit together with its stand-in, once both have the new version. Otherwise the border would
// move back when the stand-in stops.
type replica struct {
	ingress.InstanceID
	outgoing bool
}

func isStaying(m member) bool { return !m.outgoing }

// New returns nil if any instance of the route may get any request. ready has one element for each
// ready instance, in the route's order.
func New[T comparable](r ingress.Route, ready []T) *Plan[T] {
	if r.Service == "" || len(ready) == 0 {
		return nil
	}
	// With the prefix, browsers let no other host of the domain set the cookie.
	p := &Plan[T]{cookie: "__Host-version-" + r.Service, sticky: r.Sticky, members: map[T]member{}, all: ready}
	if r.Sticky {
		p.cookie = "__Host-instance-" + r.Service
	}
	replicas := map[replica]member{}
	isWithdrawn := func(in ingress.Instance) bool { return !in.Ready }
	for n, in := range slices.DeleteFunc(slices.Clone(r.Instances), isWithdrawn) {
		id := strconv.FormatUint(hash(string(in.Unit), string(in.Machine)), 36)
		p.members[ready[n]] = member{id, in.Version, in.Outgoing}
		key := replica{in.InstanceID, in.Outgoing}
		key.Unit, _ = in.Unit.StandsInFor()
		replicas[key] = p.members[ready[n]]
	}
	outgoing := 0
	for _, m := range replicas {
		p.replicas = append(p.replicas, m.version)
		if m.outgoing {
			outgoing++
		}
	}
	p.isEnding = outgoing <= 1
	slices.Sort(p.replicas)
	return p
}

// Choose returns the usable instances that suit a request equally well; none: no instance does.
// hasRoom reports whether an instance can take more than its share.
func (p *Plan[T]) Choose(in *http.Request, client netip.Addr, isUsable, hasRoom func(T) bool) []T {
	usable := slices.DeleteFunc(slices.Clone(p.all), func(t T) bool { return !isUsable(t) })
	cookie := p.cookieOf(in)
	if p.sticky && cookie != "" && len(usable) > 0 {
		return []T{p.instanceFor(cookie, client, usable)}
	}
	suited := p.ofVersion(in, client, usable, hasRoom)
	if p.sticky && len(suited) > 0 && purposeOf(in).isPartOfPage() {
		// A browser loads the parts of a page side by side, and keeps only the last of their cookies.
		score := func(t T) uint64 { return hash(client.String(), in.UserAgent(), p.members[t].id) }
		return []T{slices.MaxFunc(suited, func(a, b T) int { return cmp.Compare(score(a), score(b)) })}
	}
	return suited
}

// ofVersion returns the usable instances that have the version which is due for a request.
func (p *Plan[T]) ofVersion(in *http.Request, client netip.Addr, usable []T, hasRoom func(T) bool) []T {
	cookie := p.cookieOf(in)
	purpose := purposeOf(in)
	own := p.where(usable, func(m member) bool { return m.version == cookie })
	if len(own) > 0 && (purpose.isPartOfPage() || !p.members[own[0]].outgoing) {
		return own
	}
	// A page that came during the update has set a cookie, so this script's page came before it.
	isOfEarlierPage := cookie == "" && purpose == code && in.Header.Get("Sec-Fetch-Site") == "same-origin"
	if isOfEarlierPage {
		return p.where(usable, func(m member) bool { return m.outgoing })
	}
	due := p.replicas[int(positionOf(in, client)*float64(len(p.replicas)))]
	chosen := p.where(usable, func(m member) bool { return m.version == due })
	// A version's scripts go with its last replica, so that one should have stopped serving pages by then.
	if p.isEnding && len(chosen) > 0 && p.members[chosen[0]].outgoing {
		if staying := p.where(usable, isStaying); slices.ContainsFunc(staying, hasRoom) {
			return staying
		}
	}
	return chosen
}

// instanceFor returns the instance that a sticky cookie names, or else its successor. That is the same
// for all requests that the visitor has under way, and if possible not one that is about to be replaced.
func (p *Plan[T]) instanceFor(cookie string, client netip.Addr, usable []T) T {
	if n := slices.IndexFunc(usable, func(t T) bool { return p.members[t].id == cookie }); n >= 0 {
		return usable[n]
	}
	if staying := p.where(usable, isStaying); len(staying) > 0 {
		usable = staying
	}
	score := func(t T) uint64 { return hash(client.String(), p.members[t].id) }
	return slices.MaxFunc(usable, func(a, b T) int { return cmp.Compare(score(a), score(b)) })
}

func (p *Plan[T]) where(among []T, holds func(member) bool) (found []T) {
	for _, t := range among {
		if holds(p.members[t]) {
			found = append(found, t)
		}
	}
	return found
}

func (p *Plan[T]) cookieOf(in *http.Request) string {
	if c, err := in.Cookie(p.cookie); err == nil {
		return c.Value
	}
	return ""
}

// OtherVersions returns the instances that have another version than t.
func (p *Plan[T]) OtherVersions(t T) []T {
	return p.where(p.all, func(m member) bool { return m.version != p.members[t].version })
}

// Cookie returns the Set-Cookie header for the answer of an instance; empty if it needs none.
//
// A shared cache must not store a personal cookie, or all its visitors would get one instance. A
// version's cookie is right for everybody who gets the answer.
func (p *Plan[T]) Cookie(in *http.Request, from T) (header string, isPersonal bool) {
	c := http.Cookie{Name: p.cookie, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if p.sticky {
		c.Value = p.members[from].id
	} else {
		c.Value = p.members[from].version
		c.MaxAge = versionSeconds
	}
	// A session may begin with an image, but only a page chooses the visitor's version.
	keepsVersion := !p.sticky && purposeOf(in).isPartOfPage()
	if keepsVersion || c.Value == p.cookieOf(in) {
		return "", false
	}
	return c.String(), p.sticky
}

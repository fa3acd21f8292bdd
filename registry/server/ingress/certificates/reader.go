package certificates

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// recheckTime is how soon a proxy asks again about a certificate that it can't get. Time alone may mend it.
const recheckTime = 5 * time.Minute

// Reader judges the hosts of a table at one moment. It is not for concurrent use.
type Reader struct {
	view    registry.View
	table   *ingress.Table
	now     time.Time
	box     *secret.Box
	boxErr  error
	secrets map[ingress.Secret]parsed // many hosts may share one
}

type parsed struct {
	bundle
	err error
}

// NewReader returns a Reader for a view of the whole registry. cluster is the authority that
// admits machines, from which the sealing key comes; nil: this machine does not hold it.
func NewReader(view registry.View, cluster *pki.Authority, table *ingress.Table, now time.Time) *Reader {
	box, err := boxOf(cluster)
	return &Reader{view, table, now, box, err, map[ingress.Secret]parsed{}}
}

// Describe returns the issuer and the expiry of the certificate of one of the table's hosts, and
// the reason why there is none, or why it is not renewed.
func (r *Reader) Describe(host ingress.Host) ingress.Certificate { return r.state(host).Certificate }

// find returns a host that needs a certificate.
func (r *Reader) find(name route.Host) (ingress.Host, bool) { return r.table.CertifiedHost(name) }

// due reports whether a host is routed, and a step is due for it.
func (r *Reader) due(name route.Host, step ingress.Step) bool {
	host, ok := r.find(name)
	if !ok {
		return false
	}
	s := r.state(host)
	return s.Next.Kind() == step && s.In <= 0
}

func (r *Reader) state(host ingress.Host) ingress.HostState {
	s := ingress.HostState{Host: host.Name, Source: r.table.SourceOf(host), ClusterCertificate: host.ClusterCertificate}
	directory := signing.DirectoryFor(host, s.Source.Directory)
	wildcard, isShared := r.sharedWildcard(host)
	switch {
	case r.boxErr != nil:
		s.Problem = r.boxErr.Error()
		return s
	case s.Source.Secret.Name != "":
		r.fromSecret(&s)
	case directory == "" && !signing.LimitOf(r.view).Permits(host.Name):
		s.Problem = signing.OutsideLimit()
	case isShared:
		r.fromWildcard(&s, wildcard)
	case directory != "" && s.Source.DNS.Provider != "":
		r.byDNS01(&s, directory)
	case directory != "" && host.Name.IsWildcard():
		s.Problem = signing.NeedsDNS01(r.table.DNS01)
	default:
		r.fromAuthority(&s, directory)
	}
	if s.PEM == "" || r.now.After(s.Expires) {
		r.fromEarlierAuthority(&s)
	}
	if directory != "" && !r.now.Before(s.Expires) {
		r.fromFormerWildcard(&s, directory)
	}
	if lock := registry.Lookup[registry.CertificateLock](r.view, locksPrefix+string(host.Name)); lock != nil {
		s.Locked = true
		s.Challenge = ingress.Challenge{Type: lock.ChallengeType, Token: lock.ChallengeToken, KeyAuthorization: lock.KeyAuthorization}
	}
	return s
}

func (r *Reader) fromAuthority(s *ingress.HostState, directory string) {
	key := hostKey(s.Host, directory)
	c, err := recordAt(r.view, key)
	if err != nil { // ordering would overwrite what a later release wrote
		s.Problem, s.Next, s.In = err.Error(), ingress.StepFetch, recheckTime
		return
	}
	forgetOtherFailure(c, s.Source.DNS)
	s.Next, s.Failures = ingress.StepOrder, int(c.Failures)
	if directory == "" {
		s.Next = ingress.StepSign
	}
	s.Current = r.serve(s, key, c)
	due := dueUnixMs(c, s.Current, s.Next, r.now)
	s.In = max(0, time.UnixMilli(due).Sub(r.now))
	switch {
	case c.Problem != "" && s.In > 0:
		s.Problem = fmt.Sprintf("%s; the next attempt is at %s, or now with clusterctl ingress retry", c.Problem, stamp(time.UnixMilli(due)))
	case c.Problem != "":
		s.Problem = c.Problem + "; the next attempt is due"
	case !s.Current:
		s.Problem, s.Pending = "it is being issued", true
	case r.now.UnixMilli() > (c.RenewUnixMs+c.ExpiresUnixMs)/2:
		s.Problem = "no ingress machine has renewed it; see clusterctl ingress show"
	}
}

// recordAt returns a host's record, or an empty one.
func recordAt(view registry.View, key string) (*registry.HostCertificate, error) {
	if rec, ok := view.Get(key); ok {
		return registry.Decode[registry.HostCertificate](rec)
	}
	return &registry.HostCertificate{}, nil
}

// serve gives s the certificate of a record, if it has one.
func (r *Reader) serve(s *ingress.HostState, key string, c *registry.HostCertificate) bool {
	text, err := r.box.Open(key, 0, c.GetSealed())
	if err == nil {
		s.PEM, s.Issuer, s.Expires = string(text), c.Issuer, time.UnixMilli(c.ExpiresUnixMs).UTC()
	}
	return err == nil
}

// fromEarlierAuthority finds the newest valid certificate of any authority.
func (r *Reader) fromEarlierAuthority(s *ingress.HostState) {
	var newest int64
	for rec := range r.view.Range(registry.Prefix(recordsOf(s.Host))) {
		c, _ := registry.Decode[registry.HostCertificate](rec) // nil has expired
		if c.GetExpiresUnixMs() > r.now.UnixMilli() && c.IssuedUnixMs > newest && r.serve(s, rec.Key, c) {
			newest, s.Current = c.IssuedUnixMs, false
		}
	}
}

// fromSecret finds the operator's certificate. If the secret's value is bad, the newest good one
// that is still kept stays in service. It returns that revision; 0: there is none.
func (r *Reader) fromSecret(s *ingress.HostState) uint64 {
	want := s.Source.Secret
	older := registry.Lookup[registry.Secret](r.view, registry.SecretKey(want.Name)).GetKept()
	older = slices.DeleteFunc(older, func(revision uint64) bool { return revision >= want.Revision })
	slices.Sort(older)
	for _, revision := range slices.Backward(append(older, want.Revision)) {
		p := r.secret(ingress.Secret{Name: want.Name, Revision: revision})
		if p.err == nil {
			p.err = cmp.Or(p.checkHost(s.Host), p.checkTime(r.now))
		}
		if p.err == nil {
			s.PEM, s.Issuer, s.Expires, s.Current = string(p.pem), p.issuer(), p.leaf.NotAfter, revision == want.Revision
			if s.Current {
				r.warnOfExpiry(s, p.bundle)
			}
			return revision
		}
		if revision == want.Revision {
			s.Problem = fmt.Sprintf("secret %s: %v; set the chain and the key: clusterctl secret set %[1]s", want.Name, p.err)
			s.Next, s.In = ingress.StepFetch, recheckTime
		}
	}
	return 0
}

// InService returns the revisions of a secret that hosts are served with. They must outlast any
// number of bad values.
func InService(view registry.View, box *secret.Box, name string, now time.Time) map[uint64]bool {
	r := &Reader{view: view, now: now, box: box, secrets: map[ingress.Secret]parsed{}}
	current := registry.CurrentRevision(registry.Lookup[registry.Secret](view, registry.SecretKey(name)))
	source, revisions := ingress.Source{Secret: ingress.Secret{Name: name, Revision: current}}, map[uint64]bool{}
	for u := range RoutedUnits(view) {
		if u.Certificate.Value != name {
			continue
		}
		for _, host := range u.Hosts {
			revisions[r.fromSecret(&ingress.HostState{Host: host.Value, Source: source})] = true
		}
	}
	return revisions
}

// warnOfExpiry has proxies ask again when the warning begins, since no record changes then.
func (r *Reader) warnOfExpiry(s *ingress.HostState, b bundle) {
	warning := b.leaf.NotAfter.Add(-min(b.leaf.NotAfter.Sub(b.leaf.NotBefore)/6, 14*24*time.Hour))
	if s.Next, s.In = ingress.StepFetch, warning.Sub(r.now); s.In <= 0 {
		s.Problem = fmt.Sprintf("secret %s: its certificate expires soon; set a new one: clusterctl secret set %[1]s", s.Source.Secret.Name)
		s.In = min(recheckTime, b.leaf.NotAfter.Sub(r.now)+time.Second)
	}
}

func (r *Reader) secret(which ingress.Secret) parsed {
	p, ok := r.secrets[which]
	if ok {
		return p
	}
	if sealed := registry.Lookup[registry.Sealed](r.view, registry.SealedKey(which.Name, which.Revision)); sealed == nil {
		p.err = errors.New("it is not set")
	} else if text, err := r.box.Open(which.Name, which.Revision, sealed.Text); err != nil {
		p.err = secret.ErrUnreadable
	} else {
		p.bundle, p.err = parseBundle(text)
	}
	r.secrets[which] = p
	return p
}

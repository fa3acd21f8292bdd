package ingress

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	// BatchMax is how many hosts one call about certificates may name.
	BatchMax = 50
	// LockTime is how long a lock outlives its last renewal.
	LockTime = 10 * time.Second
	// OrdersMax is about how many ACME orders the cluster has under way at once.
	OrdersMax = 8
	// CertificateSizeMax is how many bytes a chain and its key may have in PEM.
	CertificateSizeMax = 64 << 10
	// DomainsMax is how many domains the cluster's own authority can be limited to.
	DomainsMax = 100
	// AccountLock is the lock for registering the ACME account. Other locks are named after hosts.
	AccountLock = "_account"
)

// Certificate describes the certificate of a host.
type Certificate struct {
	Issuer  string    `json:"issuer,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // zero: there is no certificate
	// Problem says why there is no certificate, or why it is not renewed or replaced.
	Problem string `json:"problem,omitempty"`
	// Pending says that Problem needs no attention: a certificate is on its way, and no attempt has failed.
	Pending bool `json:"pending,omitempty"`
}

// Authority is the answer of [AuthorityCall].
type Authority struct {
	PEM     string   `json:"pem"`
	Domains []string `json:"domains,omitempty"` // that it is limited to
}

// Domains are names, each with all names below it.
type Domains struct {
	Domains []string `json:"domains"`
}

// HostNames are the hosts that a call is about.
type HostNames struct {
	Hosts []route.Host `json:"hosts"`
}

// Source is where a host's certificate is to come from. Zero is the cluster's own authority,
// which control machines also choose for some hosts that have a Directory.
type Source struct {
	Directory string `json:"directory,omitempty"`
	Secret    Secret `json:"secret,omitzero"`
	// DNS is set if Directory is asked by DNS-01, and Wildcard if the host shares that one's certificate.
	DNS      DNSAccess  `json:"dns,omitzero"`
	Wildcard route.Host `json:"wildcard,omitempty"`
}

// SourceOf returns the source for one of the table's hosts.
func (t *Table) SourceOf(h Host) Source {
	if h.Certificate.Name != "" {
		return Source{Secret: h.Certificate}
	}
	source := Source{Directory: t.ACME.Directory}
	t.addDNS01(h, &source)
	return source
}

// Step is what a proxy does for a host.
type Step string

// The steps.
const (
	StepSign  Step = "sign"  // make [SignCall]
	StepOrder Step = "order" // order a certificate by ACME, under the host's lock
	StepFetch Step = "fetch" // ask again
	// StepOrderDNS is StepOrder by DNS-01.
	StepOrderDNS Step = "order-dns"
)

// Kind returns StepOrder for an order by any challenge, and any other step as it is.
func (s Step) Kind() Step {
	if s == StepOrderDNS {
		return StepOrder
	}
	return s
}

// HostState is all that a proxy needs to know of a host's certificate.
type HostState struct {
	Certificate
	Host   route.Host `json:"host"`
	Source Source     `json:"source,omitzero"`
	// ClusterCertificate is as in the control machine's table.
	ClusterCertificate bool `json:"clusterCertificate,omitempty"`
	// PEM is the chain and the key to serve; empty: there is none.
	PEM string `json:"pem,omitempty"`
	// Current says that PEM is from Source, and no stopgap from an earlier one.
	Current  bool `json:"current,omitempty"`
	Failures int  `json:"failures,omitempty"` // attempts that have failed in a row
	// Next is due after In, which does not depend on the proxy's clock. Empty: nothing is to do.
	Next      Step          `json:"next,omitempty"`
	In        time.Duration `json:"in,omitempty"`
	Locked    bool          `json:"locked,omitempty"` // a machine is ordering
	Challenge Challenge     `json:"challenge,omitzero"`
}

// Challenge is what an ACME server asks of a host.
type Challenge struct {
	Type             string `json:"type"`
	Token            string `json:"token"`
	KeyAuthorization string `json:"keyAuthorization"`
}

// HostStates is the answer of [FetchCall]. It lacks the hosts that have no route.
type HostStates struct {
	States []HostState `json:"states"`
	// AsksWindows says that the caller is the one machine that asks the ACME server when to renew.
	AsksWindows bool `json:"asksWindows,omitempty"`
}

// Lock is a machine's hold on a lock.
type Lock struct {
	ID int64 `json:"id,string"` // zero: the lock is taken, or too many are
}

// Outcome is how an order has ended: with PEM, or with Problem.
type Outcome struct {
	Directory string `json:"directory"`
	PEM       string `json:"pem,omitempty"`
	Problem   string `json:"problem,omitempty"`
	// Refused says that the authority has counted the attempt against its limits.
	Refused bool `json:"refused,omitempty"`
	// NotBefore is the earliest time for the next attempt, if a rate limit was reached.
	NotBefore time.Time `json:"notBefore,omitzero"`
	// DNS is what an order by DNS-01 has used.
	DNS DNSAccess `json:"dns,omitzero"`
}

// Window is when an ACME server wants a certificate renewed (RFC 9773).
type Window struct {
	Expires time.Time `json:"expires"` // of the certificate that is meant
	Start   time.Time `json:"start"`
	End     time.Time `json:"end"`
}

// AccountFile is a part of the ACME account, under the key that certmagic gives it.
type AccountFile struct {
	Key   string `json:"key"`
	Value []byte `json:"value,omitempty"` // empty: there is none
}

// The calls for people.
var (
	// AuthorityCall makes the authority if the cluster has none yet.
	AuthorityCall = rpc.Call[api.None, Authority]{Method: "GET", Path: "/ingress/authority", Allow: api.ForViewers,
		Summary: "The root of the cluster's own CA for HTTPS certificates"}
	// LimitAuthorityCall removes the limit if no domain is named.
	LimitAuthorityCall = rpc.Call[Domains, Authority]{Method: "PUT", Path: "/ingress/authority/domains", Allow: api.ForAdmins, Audit: "domains of the ingress's CA changed",
		Summary: "Make a new root of the cluster's own CA, limited to some domains"}
	// ReplaceAuthorityCall does nothing unless the root's key follows from keys that were replaced.
	ReplaceAuthorityCall = rpc.Call[api.None, Authority]{Method: "POST", Path: "/ingress/authority/replace",
		Allow: api.ForAdmins, Audit: "ingress's CA replaced",
		Summary: "Give the cluster's own CA a new key, after the cluster's keys were replaced"}
	// RetryCall is for all hosts if none is named. It returns those whose last order had failed.
	RetryCall = rpc.Call[HostNames, HostNames]{Method: "POST", Path: "/ingress/retry", Allow: api.ForOperators, Audit: "certificate orders retried",
		Summary: "Repeat failed certificate orders now"}
)

// The calls for proxies.
var (
	// ChangesCall first sends an empty list, which stands for all hosts. It then names each host whose stored state changes.
	ChangesCall = rpc.Call[api.None, HostNames]{Method: "GET", Path: ProxyPrefix + "certificates/changes", Allow: api.ForMachines, Media: api.MediaLines, Scope: api.ControlOnly,
		Summary: "The hosts whose certificates or orders change; for ingress machines"}
	FetchCall = rpc.Call[HostNames, HostStates]{Method: "POST", Path: ProxyPrefix + "certificates/fetch", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "The certificates and keys of routed hosts; for ingress machines"}
	// SignCall skips the hosts for which [StepSign] is not due.
	SignCall = rpc.Call[HostNames, api.None]{Method: "POST", Path: ProxyPrefix + "certificates/sign", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Have the cluster's own CA issue certificates; for ingress machines"}
	// LockCall takes a lock if it is given a zero Lock, and renews it otherwise. It does not wait.
	// A host's lock is given only while its order is due.
	LockCall = rpc.Call[Lock, Lock]{Method: "PUT", Path: ProxyPrefix + "certificates/locks/{name}", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Take or renew the lock of an order; for ingress machines"}
	UnlockCall = rpc.Call[Lock, api.None]{Method: "POST", Path: ProxyPrefix + "certificates/locks/{name}/release", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Release the lock of an order; for ingress machines"}
	// ChallengeCall is for the holder of the host's lock. The challenge ends with the lock.
	ChallengeCall = rpc.Call[Challenge, api.None]{Method: "PUT", Path: ProxyPrefix + "certificates/hosts/{host}/challenge", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Have all proxies answer an ACME challenge; for ingress machines"}
	// OutcomeCall takes a certificate also from a machine that has lost the lock.
	OutcomeCall = rpc.Call[Outcome, api.None]{Method: "PUT", Path: ProxyPrefix + "certificates/hosts/{host}/outcome", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Store a certificate, or why its order failed; for ingress machines"}
	WindowCall = rpc.Call[Window, api.None]{Method: "PUT", Path: ProxyPrefix + "certificates/hosts/{host}/window", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Store when the ACME server wants a certificate renewed; for ingress machines"}
	LoadAccountCall = rpc.Call[api.None, AccountFile]{Method: "GET", Path: ProxyPrefix + "certificates/account", Query: "key", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Read a part of the ACME account; for ingress machines"}
	// StoreAccountCall deletes a file that has no value.
	StoreAccountCall = rpc.Call[AccountFile, api.None]{Method: "PUT", Path: ProxyPrefix + "certificates/account", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Write or delete a part of the ACME account; for ingress machines"}
)

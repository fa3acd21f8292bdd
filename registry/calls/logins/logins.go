package logins

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// The calls.
var (
	ListCall = rpc.Call[api.None, List]{Method: "GET", Path: "/endpoints", Query: "all", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The control machines and those that may replace them, with their addresses"}
	SetCall = rpc.Call[Login, api.None]{Method: "PUT", Path: "/machines/{machine}/login", Allow: api.ForAdmins,
		Audit: "machine's ssh login recorded", Summary: "Record how a machine is reached with ssh"}
)

// Login is how a machine is reached with ssh. ssh's own configuration fills in empty fields.
type Login struct {
	User string `json:"user,omitempty"`
	Host string `json:"host"`
	Port string `json:"port,omitempty"`
	Sudo bool   `json:"sudo,omitempty"` // clusterd's socket is opened through sudo
	// TLS says that the client shows its certificate instead. That is one client's matter, so the
	// cluster doesn't record it.
	TLS bool `json:"-"`
}

// Parse reads [ssh://][USER@]HOST[:PORT][?sudo|?tls], and checks it.
func Parse(text string) (Login, error) {
	target, query, hasQuery := strings.Cut(strings.TrimPrefix(text, "ssh://"), "?")
	sudo := query == "sudo"
	isTLS := query == api.StdioTLS
	isUnknownQuery := hasQuery && !sudo && !isTLS
	u, err := url.Parse("ssh://" + target)
	if err != nil || isUnknownQuery || strings.ContainsAny(target, "/#") {
		return Login{}, api.BadRequest("ssh login %q: write it as ssh://user@host:port", text)
	}
	if _, has := u.User.Password(); has {
		return Login{}, api.BadRequest("ssh login at %q: leave the password out; ssh asks for it", u.Host)
	}
	l := Login{User: u.User.Username(), Host: u.Hostname(), Port: u.Port(), Sudo: sudo, TLS: isTLS}
	return l, l.Check()
}

var (
	hostForm = lazy.Regexp(`^\w[\w.+-]{0,252}$`)
	userForm = lazy.Regexp(`^(\w[\w.@+-]{0,127})?$`)
)

// Check refuses text that ssh could take for an option, or that has a meaning for the shell which
// runs a ProxyCommand with %h or %r.
func (l Login) Check() error {
	address, err := netip.ParseAddr(l.Host)
	isAddress := err == nil && address.Zone() == ""
	port, err := strconv.ParseUint(cmp.Or(l.Port, "22"), 10, 16)
	switch {
	case !isAddress && !hostForm().MatchString(l.Host):
		return api.BadRequest("ssh login: %q is not a host name or an address; give the host an alias in ~/.ssh/config", l.Host)
	case !userForm().MatchString(l.User):
		return api.BadRequest("ssh login: %q is not a plain user name; set User in ~/.ssh/config instead", l.User)
	case err != nil || port == 0:
		return api.BadRequest("ssh login: %q is not a port", l.Port)
	}
	return nil
}

// Endpoint returns the login in the form that [Parse] and [api.Dial] read.
func (l Login) Endpoint() string {
	text := l.Host
	if strings.Contains(text, ":") {
		text = "[" + text + "]"
	}
	if l.User != "" {
		text = l.User + "@" + text
	}
	if l.Port != "" {
		text += ":" + l.Port
	}
	if l.TLS {
		text += "?" + api.StdioTLS
	} else if l.Sudo {
		text += "?sudo"
	}
	return "ssh://" + text
}

// List is the answer to [ListCall].
type List struct {
	Machines []Machine `json:"machines"`
}

// Machine is where one machine is reached.
type Machine struct {
	ID       registry.MachineID `json:"id"`
	Hostname string             `json:"hostname"`
	API      string             `json:"api"`             // host:port
	Login    string             `json:"login,omitempty"` // see Login.Endpoint
	Role     Role               `json:"role"`
}

// Role says how likely a machine is to serve the API.
type Role string

// The roles, from the most likely one.
const (
	Control Role = "control"
	Learner Role = "learner" // it has a copy of the registry
	Spare   Role = "spare"   // the cluster may make it a control machine
	Never   Role = "never"
)

// CandidatesMax is how many machines a client tries: five control machines, and two more.
const CandidatesMax = 7

// Candidates returns the machines that a client tries, in order.
func Candidates(all []Machine) []Machine {
	var chosen []Machine
	for _, role := range []Role{Control, Learner, Spare} {
		for _, m := range all {
			if m.Role == role && len(chosen) < CandidatesMax {
				chosen = append(chosen, m)
			}
		}
	}
	return slices.Clip(chosen)
}

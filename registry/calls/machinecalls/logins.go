// This file declares the calls by which a client learns where it can reach the cluster.
//
// The cluster records the ssh [Login] by which an admin has added each machine, so that the clients
// on other computers find that machine too. A login is only an address: ssh checks the host's key,
// and the machine decides who gets in.

package machinecalls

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
	ListLoginsCall = rpc.Call[api.None, LoginList]{Method: "GET", Path: "/endpoints", Query: "all", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The control machines and those that may replace them, with their addresses"}
	SetLoginCall = rpc.Call[Login, api.None]{Method: "PUT", Path: "/machines/{machine}/login", Allow: api.ForAdmins,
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

// ParseLogin reads [ssh://][USER@]HOST[:PORT][?sudo|?tls], and checks it.
func ParseLogin(text string) (Login, error) {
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

// Endpoint returns the login in the form that [ParseLogin] and [api.Dial] read.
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

// LoginList is the answer to [ListLoginsCall].
type LoginList struct {
	Machines []MachineLogin `json:"machines"`
}

// MachineLogin is where one machine is reached.
type MachineLogin struct {
	ID       registry.MachineID `json:"id"`
	Hostname string             `json:"hostname"`
	API      string             `json:"api"`             // host:port
	Login    string             `json:"login,omitempty"` // see Login.Endpoint
	Role     LoginRole          `json:"role"`
}

// LoginRole says how likely a machine is to serve the API.
type LoginRole string

// The roles, from the most likely one.
const (
	RoleControl LoginRole = "control"
	RoleLearner LoginRole = "learner" // it has a copy of the registry
	RoleSpare   LoginRole = "spare"   // the cluster may make it a control machine
	RoleNever   LoginRole = "never"
)

// LoginCandidatesMax is how many machines a client tries: five control machines, and two more.
const LoginCandidatesMax = 7

// LoginCandidates returns the machines that a client tries, in order.
func LoginCandidates(all []MachineLogin) []MachineLogin {
	var chosen []MachineLogin
	for _, role := range []LoginRole{RoleControl, RoleLearner, RoleSpare} {
		for _, m := range all {
			if m.Role == role && len(chosen) < LoginCandidatesMax {
				chosen = append(chosen, m)
			}
		}
	}
	return slices.Clip(chosen)
}

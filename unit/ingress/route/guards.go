package route

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
)

// Limits of the access rules of a route.
const (
	NetworksMax = 256  // in allow=
	ValueMax    = 2048 // bytes in each of auth=, auth-headers= and auth-signin=
)

// Guards are the options that decide who may call a route. A caller must pass all of them.
type Guards struct {
	// Allow are the networks of callers, sorted; empty: all. allow=none is one zero prefix, which
	// contains no address.
	Allow    []netip.Prefix
	Password string // the name of a secret in htpasswd format
	Auth     Auth
}

// Auth is forward authentication. Its addresses are URLs, or paths on the request's own host.
type Auth struct {
	URL     string `json:"url"`
	Headers string `json:"headers,omitempty"` // the identity headers, with commas; a final * makes a prefix
	SignIn  string `json:"signIn,omitempty"`
}

// IsZero reports whether everybody may call the route.
func (g Guards) IsZero() bool { return len(g.Allow) == 0 && g.Password == "" && g.Auth == Auth{} }

// AllowsNobody reports whether the route has allow=none.
func (g Guards) AllowsNobody() bool { return len(g.Allow) == 1 && !g.Allow[0].IsValid() }

// String is [Options.String] of the access rules alone.
func (g Guards) String() string {
	networks := make([]string, len(g.Allow))
	for i, p := range g.Allow {
		networks[i] = p.String()
	}
	if g.AllowsNobody() {
		networks[0] = "none"
	}
	return join(word("allow", strings.Join(networks, ",")), word("password", g.Password),
		word("auth", g.Auth.URL), word("auth-headers", g.Auth.Headers), word("auth-signin", g.Auth.SignIn))
}

// CommonNetworks intersects two values of allow=.
func CommonNetworks(a, b []netip.Prefix) (common []netip.Prefix) {
	if len(a) == 0 || len(b) == 0 {
		return slices.Concat(a, b)
	}
	for _, p := range a {
		for _, q := range b {
			switch {
			case !p.Overlaps(q):
			case p.Bits() > q.Bits():
				common = append(common, p)
			default:
				common = append(common, q)
			}
		}
	}
	if len(common) == 0 {
		return []netip.Prefix{{}}
	}
	slices.SortFunc(common, netip.Prefix.Compare)
	return slices.Compact(common)
}

// And returns the access rules that admit no caller whom newer refuses, and as few as they can whom g refuses.
// A route has only one password= and one auth=, so those of newer replace g's.
func (g Guards) And(newer Guards) Guards {
	isAdmitted := func(p netip.Prefix) bool {
		return slices.ContainsFunc(newer.Allow, func(q netip.Prefix) bool { return q.Bits() <= p.Bits() && q.Overlaps(p) })
	}
	isRefused := func(p netip.Prefix) bool { return !isAdmitted(p) }
	if len(g.Allow) == 0 || slices.ContainsFunc(g.Allow, isRefused) {
		g.Allow = CommonNetworks(g.Allow, newer.Allow)
	}
	g.Password = cmp.Or(newer.Password, g.Password)
	g.Auth = cmp.Or(newer.Auth, g.Auth)
	return g
}

func parseNetworks(list string) (all []netip.Prefix, err error) {
	if list == "none" {
		return []netip.Prefix{{}}, nil
	}
	if n := strings.Count(list, ",") + 1; n > NetworksMax {
		return nil, fmt.Errorf("it has %d networks, and may have %d", n, NetworksMax)
	}
	for text := range strings.SplitSeq(list, ",") {
		p, err := parseNetwork(text)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	slices.SortFunc(all, netip.Prefix.Compare)
	return slices.Compact(all), nil
}

func parseNetwork(text string) (netip.Prefix, error) {
	p, _ := netip.ParsePrefix(text) // it is not valid then
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		p = netip.PrefixFrom(a, a.BitLen())
	}
	switch {
	case text == "":
		return p, errors.New("the list has an empty item, or a blank after a comma")
	case !p.IsValid():
		return p, fmt.Errorf("%.60q is neither an IP address nor a network", text)
	case p.Addr().Is4In6():
		return p, fmt.Errorf("%s matches no caller, because IPv4 addresses are compared in their own form", text)
	case p != p.Masked():
		return p, fmt.Errorf("%s may mean the address %s or the network %s", text, p.Addr(), p.Masked())
	}
	return p, nil
}

func checkSecretName(name string) error {
	if !option.IsSecretName(name) {
		return errors.New("it takes the name of a secret in htpasswd format, not a password or its hash")
	}
	return nil
}

const alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

func consistsOf(text, allowed string) bool { return text != "" && strings.Trim(text, allowed) == "" }

func checkLength(value string) error {
	if len(value) > ValueMax {
		return fmt.Errorf("it has %d bytes, and may have %d", len(value), ValueMax)
	}
	return nil
}

// checkURL accepts an http or https URL, and a path.
func checkURL(text string) error {
	if err := checkLength(text); err != nil {
		return err
	}
	if !consistsOf(text, alphanumeric+"-._~:/?[]@!$&()*+,;=%") {
		return errors.New("it has a #, or a character that a URL must escape")
	}
	for _, escaped := range strings.Split(text, "%")[1:] {
		if len(escaped) < 2 || !consistsOf(escaped[:2], "0123456789abcdefABCDEF") {
			return errors.New("a percent sign lacks its two hexadecimal digits")
		}
	}
	if strings.HasPrefix(text, "/") && !strings.HasPrefix(text, "//") {
		return nil
	}
	scheme, rest, _ := strings.Cut(text, "://")
	if scheme != "http" && scheme != "https" {
		return errors.New("it must begin with https://, http:// or a single /")
	}
	return checkServer(rest[:strings.IndexAny(rest+"/", "/?")])
}

// checkServer accepts HOST[:PORT].
func checkServer(host string) error {
	if strings.Contains(host, "@") {
		return errors.New("it must not have a user or a password, which every viewer could read")
	}
	if i := strings.LastIndex(host, ":"); i > strings.LastIndex(host, "]") {
		if _, err := parsePort(host[i+1:]); err != nil {
			return errors.New("its port is not a number from 1 to 65535")
		}
		host = host[:i]
	}
	bare := strings.Trim(host, "[]")
	address, _ := netip.ParseAddr(bare) // it is not IPv6 then
	isIPv6 := address.Is6() && address.Zone() == "" && host == "["+bare+"]"
	if !isIPv6 && !consistsOf(host, alphanumeric+"-._") {
		return errors.New("it has no valid host")
	}
	return nil
}

func checkHeaders(list string) error {
	for header := range strings.SplitSeq(list, ",") {
		name, isPrefix := strings.CutSuffix(strings.ToLower(header), "*")
		if !consistsOf(strings.TrimSuffix(header, "*"), alphanumeric+"-_") {
			return fmt.Errorf("%.60q is not the name of a header", header)
		}
		for _, reserved := range []string{"host", "connection", "upgrade", "content-length", "transfer-encoding"} {
			if name == reserved || isPrefix && strings.HasPrefix(reserved, name) {
				return fmt.Errorf("the header %s belongs to the protocol, and can't carry an identity", reserved)
			}
		}
	}
	return checkLength(list)
}

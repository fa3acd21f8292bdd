package route

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
)

// Limits of a route.
const (
	HostMax  = 253
	labelMax = 63
	PathMax  = 1024
)

// Route is a host name, and the part of its paths that leads to a unit.
type Route struct {
	Host Host
	Path string // "/", or whole segments without a slash at the end
}

// String is the route as a unit file has it.
func (r Route) String() string { return string(r.Host) + strings.TrimSuffix(r.Path, "/") }

// Host is a DNS name in lower case. Its first label may be *, which stands for one label. A TCP route
// has its port in place of a name; see [Host.IsTCP].
type Host string

// IsWildcard says whether the first label is *.
func (h Host) IsWildcard() bool { return strings.HasPrefix(string(h), "*.") }

// Wildcard returns the wildcard that covers h; empty if h has one label.
func (h Host) Wildcard() Host {
	if _, parent, ok := strings.Cut(string(h), "."); ok {
		return Host("*." + parent)
	}
	return ""
}

// Includes says whether other is h, or lies at any depth below the wildcard h. That is what a
// grant means; in a route, a wildcard stands for one label.
func (h Host) Includes(other Host) bool {
	return h == other || h.IsWildcard() && strings.HasSuffix(string(other), string(h[1:]))
}

// ParseHost reads a host name or a wildcard.
func ParseHost(text string) (Host, error) {
	host := Host(strings.ToLower(strings.TrimSuffix(text, ".")))
	labels := strings.Split(strings.TrimPrefix(string(host), "*."), ".")
	switch {
	case len(host) > HostMax:
		return "", fmt.Errorf("the host name has %d bytes, and may have %d", len(host), HostMax)
	case strings.ContainsFunc(text, func(c rune) bool { return c > 127 }):
		return "", errors.New("an international host name must be in its xn-- form")
	case strings.Contains(text, ":"), strings.Trim(labels[len(labels)-1], "0123456789") == "" && text != "" && labels[len(labels)-1] != "":
		return "", errors.New("it takes a host name, without a scheme, a port or an IP address")
	case host.IsWildcard() && len(labels) < 2:
		return "", errors.New("a wildcard needs two labels after the *")
	}
	for _, label := range labels {
		if label == "" || len(label) > labelMax || strings.Trim(label, "-") != label || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
			return "", fmt.Errorf("%q is not a label of a host name, which has 1 to %d letters, digits and inner dashes", label, labelMax)
		}
	}
	return host, nil
}

// Parse reads a value of Route=: HOST[/PATH], or tcp://:PORT.
func Parse(text string) (Route, error) {
	if strings.Contains(text, "://") {
		return parseURL(text)
	}
	name, rest, _ := strings.Cut(text, "/")
	host, err := ParseHost(name)
	if err != nil {
		return Route{}, err
	}
	r := Route{host, "/" + strings.TrimSuffix(rest, "/")}
	switch {
	case len(r.Path) > PathMax:
		return Route{}, fmt.Errorf("the path has %d bytes, and may have %d", len(r.Path), PathMax)
	case strings.ContainsFunc(r.Path, func(c rune) bool { return c <= ' ' || c == 127 || strings.ContainsRune(`?#*%\`, c) }):
		return Route{}, errors.New(`a path covers all that is below it, and has no blank and none of ? # * % \`)
	case path.Clean(r.Path) != r.Path:
		return Route{}, errors.New("the path has an empty segment, . or ..")
	}
	return r, nil
}

const example = "shop.example.org"

// Spec describes Route=, whose lines [ParseLine] reads. Package unit also compares their ports.
func Spec() option.Spec {
	return option.Spec{Name: "Route", Syntax: option.List, Restart: option.RestartsAtFirst, Example: example,
		Help: "The [ingress](routing.md) sends HTTPS requests for this host name to the unit. It may have a path, as in `shop.example.org/api`, or be a wildcard. " +
			"`tcp://:2222` is a [port for any protocol](routing.md#tcp-routes)."}
}

// PortKey declares RoutePort=.
func PortKey() option.Key[uint16] {
	return option.New("RoutePort", option.OneWord, option.Restarts, "8080",
		"The port on which the program serves its routes, in plain HTTP. The default is the only port that the unit or its image names.",
		func(_ uint16, w option.Word) (uint16, error) { return parsePort(w.Text) })
}

// CertificateKey declares RouteCertificate=.
func CertificateKey() option.Key[string] {
	return option.New("RouteCertificate", option.OneWord, option.NoRestart, "shop-tls",
		"The secret that has the certificate chain and the key for the unit's routes, in PEM. With ACME, a wildcard needs it or [DNS-01](https.md#dns-01).",
		func(_ string, w option.Word) (string, error) { return w.Text, nil })
}

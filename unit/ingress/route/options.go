package route

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Options are the NAME=VALUE words of a Route= line.
type Options struct {
	Port     uint16 // zero: RoutePort=, or its default; a TCP route has its own port instead
	Loopback bool   // port=127.0.0.1:PORT
	HTTPS    bool   // backend=https
	Guards
	Redirect           Host
	ClusterCertificate bool // certificate=cluster
	Confirm            bool // confirm=replicated or confirm=always
	Sticky             bool // sticky=yes
	Confirmation
	Preflight Origins // whose CORS preflights the ingress answers

	ProxyProtocol ProxyProtocol
}

// loopback comes before the port of a program that listens only there.
const loopback = "127.0.0.1:"

// IsZero reports whether all options have their defaults.
func (o Options) IsZero() bool { return o.String() == "" }

// Forwards reports whether requests go to the unit, so that the route needs a port.
func (o Options) Forwards() bool { return o.Redirect == "" }

// String returns the options in a canonical form. A unit file needs its percent signs doubled.
func (o Options) String() string {
	var port, backend, certificate, sticky string
	if o.Port != 0 {
		port = strconv.Itoa(int(o.Port))
	}
	if o.Loopback {
		port = loopback + port
	}
	if o.HTTPS {
		backend = "https"
	}
	if o.ClusterCertificate {
		certificate = "cluster"
	}
	if o.Sticky {
		sticky = "yes"
	}
	return join(word("port", port), word("backend", backend), o.Guards.String(), word("redirect", string(o.Redirect)),
		word("certificate", certificate), o.confirmWords(), word("sticky", sticky),
		word("preflight", string(o.Preflight)), word("proxy-protocol", o.ProxyProtocol.String()))
}

func word(name, value string) string {
	if value == "" {
		return ""
	}
	return name + "=" + value
}

func join(words ...string) string {
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " ")
}

// Error is a mistake in a Route= line.
type Error struct {
	Word string // that is wrong
	What string
	Fix  string
}

func (e *Error) Error() string { return fmt.Sprintf("%s: %s; %s", e.Word, e.What, e.Fix) }

// IsOption reports whether a word of a Route= line is an option. A path may have an equals sign, too.
func IsOption(word string) bool {
	name, _, has := strings.Cut(word, "=")
	return has && !strings.Contains(name, "/")
}

// The names of the options, and a value for each.
var (
	optionNames = [...]string{"port", "backend", "allow", "password", "auth", "auth-headers", "auth-signin",
		"redirect", "certificate", "confirm", "confirm-get", "confirm-with",
		"confirm-except", "sticky", "preflight", "proxy-protocol"}
	optionExamples = [len(optionNames)]string{"8080", "https", "192.0.2.0/24,2001:db8::/32", "admins", "https://login.example.org/verify",
		"Remote-User,Remote-Groups", "/oauth2/start", "example.org", "cluster", "always", "yes", "shop_orders",
		"shop_cache,shop_thumbnails", "yes", "https://app.example.org,http://localhost:5173", "v2"}
)

// ParseOptions reads words that are all options. The error is an [*Error].
func ParseOptions(words []string) (Options, error) {
	var o Options
	given := map[string]string{}
	for _, w := range words {
		name, _, _ := strings.Cut(w, "=")
		if given[name] != "" {
			return Options{}, &Error{w, "the line has " + name + "= already", "give it once; the items of a list have commas between them"}
		}
		if err := o.read(w); err != nil {
			return Options{}, err
		}
		given[name] = w
	}
	for _, name := range []string{"auth-headers", "auth-signin"} {
		if given[name] != "" && o.Auth.URL == "" {
			return Options{}, &Error{given[name], "it has no effect without auth=", "add auth= to this line, or take it out"}
		}
	}
	if o.Preflight != "" && o.Password == "" && o.Auth.URL == "" {
		const what = "it has no effect without password= or auth="
		return Options{}, &Error{given["preflight"], what, "take it out: the program gets these requests"}
	}
	for _, name := range []string{"confirm-get", "confirm-with", "confirm-except"} {
		if given[name] != "" && (o.ConfirmNo || !o.Forwards()) {
			return Options{}, &Error{given[name], "it has no effect unless answers wait", "take it out"}
		}
	}
	for _, name := range []string{"port", "backend", "confirm", "sticky", "preflight"} {
		if given[name] != "" && o.Redirect != "" {
			return Options{}, &Error{given[name], "it contradicts redirect=, which the ingress answers itself", "give the redirect a Route= line of its own"}
		}
	}
	return o, nil
}

// read sets the option that a word names.
func (o *Options) read(w string) error {
	name, value, _ := strings.Cut(w, "=")
	i := slices.Index(optionNames[:], name)
	if i < 0 {
		meant := suggest.Word(name, slices.Values(optionNames[:]))
		if meant == "" {
			meant = strings.Join(optionNames[:], "=, ")
		}
		return &Error{w, "a route has no such option", "use " + meant + "="}
	}
	if err := o.set(name, value); err != nil {
		return &Error{w, err.Error(), "write it as in " + word(name, optionExamples[i])}
	}
	return nil
}

func (o *Options) set(name, value string) (err error) {
	if value == "" {
		return errors.New("the value is empty")
	}
	switch name {
	case "port":
		value, o.Loopback = strings.CutPrefix(value, loopback)
		o.Port, err = parsePort(value)
	case "backend":
		o.HTTPS, err = value == "https", checkChoice(value, "http", "https")
	case "allow":
		o.Allow, err = parseNetworks(value)
	case "password":
		o.Password, err = value, checkSecretName(value)
	case "auth":
		o.Auth.URL, err = value, checkURL(value)
	case "auth-headers":
		o.Auth.Headers, err = value, checkHeaders(value)
	case "auth-signin":
		o.Auth.SignIn, err = value, checkURL(value)
	case "redirect":
		o.Redirect, err = parseRedirect(value)
	case "certificate":
		o.ClusterCertificate, err = true, checkChoice(value, "cluster")
	case "confirm":
		o.Confirm = value != "no"
		o.ConfirmNo = value == "no"
		o.ConfirmAlways = value == "always"
		err = checkChoice(value, "always", "replicated", "no")
	case "confirm-get":
		o.ConfirmGet = true
		err = checkChoice(value, "yes")
	case "confirm-with":
		o.ConfirmWith, err = parseVolumes(value)
	case "confirm-except":
		o.ConfirmExcept, err = parseVolumes(value)
	case "preflight":
		o.Preflight, err = parseOrigins(value)
	case "proxy-protocol":
		o.ProxyProtocol, err = parseProxyProtocol(value)
	case "sticky":
		o.Sticky = true
		err = checkChoice(value, "yes")
	}
	return err
}

func checkChoice(value string, choices ...string) error {
	if !slices.Contains(choices, value) {
		return errors.New("it can only be " + strings.Join(choices, " or "))
	}
	return nil
}

func parsePort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, errors.New("it is not a port from 1 to 65535")
	}
	return uint16(port), nil
}

func parseRedirect(text string) (Host, error) {
	if strings.ContainsAny(text, "/*") {
		return "", errors.New("it takes one host name, without a scheme or a path: the request's path and query are kept")
	}
	return ParseHost(text)
}

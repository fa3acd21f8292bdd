package declare

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Limits of a cluster's declarations.
const (
	NameMax  = 200
	BytesMax = 64 << 10 // of all together
)

// Kind is what a declaration is about.
type Kind string

// These kinds have a name, and mean [Harmless] or options of a route.
const (
	Middleware Kind = "middleware"
	EntryPoint Kind = "entrypoint"
	TLSOptions Kind = "tls-options"
	Snippet    Kind = "snippet"
	Label      Kind = "label" // its name is KEY=VALUE
)

// These kinds have no name.
const (
	Domain  Kind = "domain"  // a router without a rule gets SERVICE.DOMAIN
	Publish Kind = "publish" // [Always] or [OnRequest]
)

// Meanings that are a single word.
const (
	Harmless  = "harmless"
	Always    = "always"
	OnRequest = "on-request"
)

// HasName says whether a cluster can have several declarations of the kind.
func (k Kind) HasName() bool {
	return slices.Contains([]Kind{Middleware, EntryPoint, TLSOptions, Snippet, Label}, k)
}

// Declaration says what something in the old proxy's configuration means.
type Declaration struct {
	Kind    Kind   `json:"kind"`
	Name    string `json:"name,omitempty"`
	Meaning string `json:"meaning,omitempty"`
}

// Subject is the kind with the name.
func (d Declaration) Subject() string { return strings.TrimSpace(string(d.Kind) + " " + d.Name) }

// List is all declarations of a cluster, in their canonical form.
type List struct {
	Declarations []Declaration `json:"declarations"`
}

// Meaning returns what is declared for a name, as a label writes it; empty if nothing is.
func (l List) Meaning(kind Kind, name string) string {
	name = CanonicalName(kind, name)
	for _, d := range l.Declarations {
		if d.Kind == kind && d.Name == name {
			return d.Meaning
		}
	}
	return ""
}

// CanonicalName returns the one spelling of a name. A middleware without a provider is one of
// labels, while auth@file is another than auth.
func CanonicalName(kind Kind, name string) string {
	if kind != Middleware {
		return name
	}
	name = strings.ToLower(name)
	if short, provider, _ := strings.Cut(name, "@"); provider == "docker" || provider == "swarm" {
		return short
	}
	return name
}

var plainName = lazy.Regexp(`^[\w/][\w@=:,./+-]*$`)

// IsName says whether a name can be declared. Such a name needs no quotes in a shell.
func IsName(name string) bool { return len(name) <= NameMax && plainName().MatchString(name) }

// Canonical checks a declaration, and returns it as it is stored. Its meaning may be empty.
func (d Declaration) Canonical() (_ Declaration, err error) {
	d.Name = CanonicalName(d.Kind, d.Name)
	switch isSetting := d.Kind == Domain || d.Kind == Publish; {
	case isSetting && d.Name != "":
		return d, fmt.Errorf("%s has no name; give only its value", d.Kind)
	case isSetting:
	case !d.Kind.HasName():
		return d, fmt.Errorf("%q is not a kind of declaration; write middleware, entrypoint, tls-options, snippet, label, domain or publish", d.Kind)
	case !IsName(d.Name):
		return d, fmt.Errorf("%q is not a name; write it as the label does, in at most %d letters, digits and _@=:,./+-", d.Name, NameMax)
	case d.Kind == Label && !strings.Contains(d.Name, "="):
		return d, errors.New("a label is declared with its value; write KEY=VALUE")
	}
	if d.Meaning != "" {
		d.Meaning, err = canonicalMeaning(d.Kind, d.Meaning)
	}
	return d, err
}

func canonicalMeaning(kind Kind, meaning string) (string, error) {
	switch {
	case kind == Domain:
		host, err := route.ParseHost(meaning)
		if err != nil || host.IsWildcard() {
			return "", fmt.Errorf("%q is not a domain; write it as example.org", meaning)
		}
		return string(host), nil
	case kind == Publish && meaning != Always && meaning != OnRequest:
		return "", fmt.Errorf("%q is not a way to publish; write %s or %s", meaning, OnRequest, Always)
	case kind == Publish, meaning == Harmless:
		return meaning, nil
	}
	options, err := Options(meaning)
	return options.String(), err
}

// Options reads the meaning of a declaration that has a name.
func Options(meaning string) (route.Options, error) {
	if meaning == Harmless {
		return route.Options{}, nil
	}
	words := strings.Fields(meaning)
	if len(words) == 0 || slices.ContainsFunc(words, func(word string) bool { return !route.IsOption(word) }) {
		return route.Options{}, fmt.Errorf("%q is not a meaning; write harmless, or options such as allow=192.0.2.0/24, password=SECRET and auth=URL", meaning)
	}
	o, err := route.ParseOptions(words)
	if err != nil {
		return route.Options{}, err
	}
	if o.Confirm {
		return route.Options{}, errors.New("confirm= can't be declared; write it in the service's Route in x-cluster")
	}
	if o.Preflight != "" {
		return route.Options{}, errors.New("preflight= can't be declared; write it in the service's Route in x-cluster")
	}
	if o.Sticky {
		return route.Options{}, errors.New("sticky= can't be declared; write it in the service's Route in x-cluster")
	}
	if o.IsZero() || o.Port != 0 || o.HTTPS {
		return route.Options{}, errors.New("only access rules, redirect= and certificate=cluster can be declared; write a port or a backend in the service's labels")
	}
	return o, nil
}

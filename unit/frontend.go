package unit

import (
	"bytes"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// IngressAddress is the unit that has the floating addresses of the ingress.
const IngressAddress Name = "ingress-address.service"

// Frontend is what callers from outside know a unit by. Its parts are unique in the cluster, so
// each has the line that a refusal names.
type Frontend struct {
	Hosts       []AtLine[route.Host] // with the ports of TCP routes
	Addresses   []AtLine[netip.Prefix]
	Certificate AtLine[string] // the name of a secret
	// Rules are the routes with their options. A template's words are expanded for some instance.
	Rules     []AtLine[route.Rule]
	Passwords []AtLine[string] // the names of the secrets in password=
}

// Secrets are the secrets that the ingress gets, and the unit's machine doesn't.
func (f Frontend) Secrets() []AtLine[string] {
	if f.Certificate.Value == "" {
		return f.Passwords
	}
	return append([]AtLine[string]{f.Certificate}, f.Passwords...)
}

// AtLine is a value with its line in the file.
type AtLine[T any] struct {
	Value T
	Line  int
}

// MayHaveFrontend rules out most texts without parsing them.
func MayHaveFrontend(text []byte) bool { return MayHaveAddress(text) || beginsAWord(text, "Route") }

// MayHaveAddress is the same for Address= alone. Many hardened units have RestrictAddressFamilies=.
func MayHaveAddress(text []byte) bool { return beginsAWord(text, "Address") }

// beginsAWord says whether a word occurs other than in the middle or at the end of a longer one.
func beginsAWord(text []byte, word string) bool {
	for {
		before, after, found := bytes.Cut(text, []byte(word))
		if last, _ := utf8.DecodeLastRune(before); !found || !unicode.IsLetter(last) {
			return found
		}
		text = after
	}
}

// Frontend reads Route=, Address= and RouteCertificate=. It leaves out the values that
// [File.Options] refuses, and those of a template that depend on the instance.
func (f *File) Frontend(n Name) (front Frontend) {
	for _, w := range optionWords(f, n, "Route") {
		if r, err := route.Parse(w.Text); err == nil {
			front.Hosts = append(front.Hosts, AtLine[route.Host]{r.Host, w.Line})
		}
		if secret, ok := strings.CutPrefix(w.Text, "password="); ok && IsSecretName(secret) {
			front.Passwords = append(front.Passwords, AtLine[string]{secret, w.Line})
		}
	}
	front.Rules = routeRules(f, n)
	for _, w := range optionWords(f, n, "Address") {
		if p, err := floating.Parse(w.Text); err == nil {
			front.Addresses = append(front.Addresses, AtLine[netip.Prefix]{p, w.Line})
		}
	}
	if all := optionValues(f, "RouteCertificate"); len(all) > 0 {
		for _, w := range expandedWords(n, all[len(all)-1]) {
			front.Certificate = AtLine[string]{w.Text, w.Line}
		}
	}
	return front
}

// optionWords are the expandedWords of a key of [X-Cluster].
func optionWords(f *File, n Name, key string) (all []Value) {
	for _, v := range optionValues(f, key) {
		all = append(all, expandedWords(n, v)...)
	}
	return all
}

// expandedWords are the words of a value, without those of a template that depend on the instance.
func expandedWords(n Name, v Value) (all []Value) {
	words, _ := splitWords(v.Text, false) // Options reports what is wrong
	for _, w := range words {
		if text, err := n.Expand(w.text); err == nil && !(n.IsTemplate() && variesByInstance(w.text)) {
			all = append(all, Value{Text: text, Line: v.Line})
		}
	}
	return all
}

package route

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// tcpPrefix begins the Host of a TCP route. Such a route is a port of the ingress, under all of its
// names. As a Host with the single path /, it has the same owners, guards and confirmations as a site.
const tcpPrefix = "tcp://:"

const tcpExample = tcpPrefix + "2222 port=22"

// The ports that the cluster keeps for itself.
const (
	firstClusterPort = 7421
	lastClusterPort  = 7429
)

// TCP returns the route of a port.
func TCP(port uint16) Route { return Route{Host(tcpPrefix + strconv.Itoa(int(port))), "/"} }

// IsTCP reports whether h stands for a port, and is no DNS name.
func (h Host) IsTCP() bool { return strings.HasPrefix(string(h), tcpPrefix) }

// TCPPort returns the port that callers connect to; zero if h is a DNS name.
func (h Host) TCPPort() uint16 {
	number, isTCP := strings.CutPrefix(string(h), tcpPrefix)
	if !isTCP {
		return 0
	}
	port, _ := parsePort(number) // Parse has checked it
	return port
}

// parseURL reads a route that is written with a scheme.
func parseURL(text string) (Route, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	number, hasOnlyPort := strings.CutPrefix(rest, ":")
	switch {
	case scheme == "udp":
		return Route{}, errors.New("the ingress carries no UDP")
	case scheme != "tcp":
		return Route{}, errors.New("it takes a host name, without a scheme")
	case !hasOnlyPort:
		return Route{}, errors.New("a TCP route has only a colon and a port, which serves all names of the ingress")
	}
	port, err := parsePort(number)
	switch {
	case err != nil:
		return Route{}, err
	case port == 80 || port == 443:
		return Route{}, fmt.Errorf("port %d serves the routes with host names", port)
	case firstClusterPort <= port && port <= lastClusterPort:
		return Route{}, fmt.Errorf("clusterd itself uses ports %d to %d", firstClusterPort, lastClusterPort)
	}
	return TCP(port), nil
}

// fixFor says how to correct a word that is no route.
func fixFor(word string) string {
	scheme, _, hasScheme := strings.Cut(strings.ToLower(word), ":")
	_, notPort := parsePort(word[strings.LastIndex(word, ":")+1:])
	switch {
	case scheme == "tcp":
		return "write it as in Route=" + tcpExample
	case scheme == "udp":
		return "publish the port, and give the unit a floating Address="
	case scheme == "http", scheme == "https":
	case notPort == nil, hasScheme && strings.Contains(word, "://"):
		return "write it as in Route=" + example + ", or for another protocol as in Route=" + tcpExample
	}
	return "write it as in Route=" + example
}

// ProxyProtocol is the version of the PROXY protocol, by which a program gets its caller's address.
// Zero: it gets no such header.
type ProxyProtocol uint8

func (v ProxyProtocol) String() string {
	if v == 0 {
		return ""
	}
	return "v" + strconv.Itoa(int(v))
}

func parseProxyProtocol(text string) (ProxyProtocol, error) {
	versions := []string{"v1", "v2"}
	return ProxyProtocol(slices.Index(versions, text) + 1), checkChoice(text, versions...)
}

// tcpOptions are the options that a TCP route may have.
var tcpOptions = [...]string{"port", "allow", "confirm", "confirm-with", "confirm-except", "proxy-protocol"}

// checkOptionsFit refuses an option of a line that is for the other kind of route.
func checkOptionsFit(r Route, options []string) error {
	for _, w := range options {
		name, _, _ := strings.Cut(w, "=")
		switch isTCP := r.Host.IsTCP(); {
		case isTCP && !slices.Contains(tcpOptions[:], name):
			fix := "take it out: a TCP route takes " + strings.Join(tcpOptions[:], "=, ") + "="
			return &Error{w, "it is for HTTP, and " + r.String() + " is a TCP route", fix}
		case !isTCP && name == "proxy-protocol":
			const fix = "take it out: the program finds the caller's address in X-Forwarded-For"
			return &Error{w, "it is for TCP routes, and " + r.String() + " is none", fix}
		}
	}
	return nil
}

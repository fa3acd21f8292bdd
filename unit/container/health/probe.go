package health

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Probe is a check that the cluster makes itself, as HealthCheck= has it. It has a Port or a Command.
type Probe struct {
	Address netip.Addr // zero: the loopback, of IPv4 or else of IPv6
	Port    uint16
	Path    string // with its query; empty: a TCP connection is enough
	Host    string // the header of the request; empty: the default
	Command []string

	// These are as in [Check]. Zero values mean the defaults of [Probe.Check].
	Interval, Timeout, StartPeriod time.Duration
	Retries                        int
}

// The defaults of a probe. It restarts its unit, so a start gets as long as systemd gives it.
const (
	probeInterval    = 10 * time.Second
	probeTimeout     = 5 * time.Second
	probeStartPeriod = 90 * time.Second
	// probeIntervalMin keeps one unit from occupying the service that checks all.
	probeIntervalMin = 100 * time.Millisecond
)

// Check returns the rule by which the probe's results count.
func (p Probe) Check() Check {
	return Check{
		Test:        append([]string{program}, p.Command...),
		Interval:    cmp.Or(p.Interval, probeInterval),
		Timeout:     cmp.Or(p.Timeout, probeTimeout),
		StartPeriod: cmp.Or(p.StartPeriod, probeStartPeriod),
		Retries:     cmp.Or(p.Retries, retriesUsual),
		OnFailure:   Restart, LogMax: 1,
	}
}

const probeForms = "write http://:8080/path, tcp://:5432, or a command with the absolute path of its program"

var probeOptions = []string{"interval", "timeout", "retries", "start-period", "host"}

// ParseProbe reads the words of HealthCheck=: a URL or a command, and then options.
func ParseProbe(words []string) (p Probe, err error) {
	end := len(words)
	for end > 1 && isProbeOption(words[end-1]) {
		end--
	}
	switch {
	case end == 0:
		return p, suggest.Fix("it is empty", probeForms)
	case strings.HasPrefix(words[0], "/"):
		p.Command = words[:end]
	case !strings.Contains(words[0], "://"):
		return p, suggest.Fix(fmt.Sprintf("%q is neither a URL nor an absolute path", words[0]), probeForms)
	case end > 1:
		return p, suggest.Fix(fmt.Sprintf("%q is no option", words[end-1]), "use "+strings.Join(probeOptions, "=, ")+"=")
	default:
		err = p.setURL(words[0])
	}
	for _, word := range words[end:] {
		err = cmp.Or(err, p.setOption(word))
	}
	return p, err
}

func isProbeOption(word string) bool {
	name, _, hasValue := strings.Cut(word, "=")
	return hasValue && slices.Contains(probeOptions, name)
}

// setURL does without package net/url, which would be in the memory of every container's start.
func (p *Probe) setURL(text string) error {
	scheme, rest, _ := strings.Cut(text, "://")
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		p.Path = "/" + strings.TrimPrefix(rest[i:], "/")
		rest = rest[:i]
	}
	switch {
	case scheme == "http":
		p.Path = cmp.Or(p.Path, "/")
	case scheme != "tcp":
		return suggest.Fix(scheme+":// can't be checked", "use http:// for a port without TLS, or else tcp:// or a command")
	case p.Path != "":
		return suggest.Fix("tcp:// takes no path", "use http:// to request one")
	}
	if !isVisible(p.Path) {
		return suggest.Fix("the path has a space or a character outside ASCII", "encode it, and double the percent sign: %%20")
	}
	colon := strings.LastIndexByte(rest, ':')
	port, err := strconv.ParseUint(rest[colon+1:], 10, 16)
	if colon < 0 || err != nil || port == 0 {
		return suggest.Fix(fmt.Sprintf("%q names no port from 1 to 65535", text), probeForms)
	}
	p.Port = uint16(port)
	if host := rest[:colon]; host != "" && host != "localhost" {
		at, err := netip.ParseAddrPort(rest)
		if err != nil || at.Addr().Zone() != "" {
			return suggest.Fix(fmt.Sprintf("the check calls the unit itself, and looks up no name such as %q", host),
				"leave the name out; host= sets the Host header")
		}
		p.Address = at.Addr().Unmap()
	}
	return nil
}

func isVisible(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c > '~' })
}

func (p *Probe) setOption(word string) (err error) {
	switch name, value, _ := strings.Cut(word, "="); name {
	case "interval":
		p.Interval, err = parseDuration(value, probeIntervalMin, false)
	case "timeout":
		p.Timeout, err = parseDuration(value, time.Millisecond, false)
	case "start-period":
		p.StartPeriod, err = parseDuration(value, time.Millisecond, false)
	case "retries":
		p.Retries, err = parseNumber(value)
	case "host":
		p.Host = value
		if p.Path == "" || value == "" || !isVisible(value) {
			err = suggest.Fix("host= is the Host header of an http:// check", "write a name such as host=shop.example.org")
		}
	}
	return err
}

// Words returns the probe as [ParseProbe] reads it, with all options.
func (p Probe) Words() []string {
	words := slices.Clone(p.Command)
	at := ":" + strconv.Itoa(int(p.Port))
	if p.Address.IsValid() {
		at = netip.AddrPortFrom(p.Address, p.Port).String()
	}
	switch {
	case p.Path != "":
		words = []string{"http://" + at + p.Path}
	case p.Port != 0:
		words = []string{"tcp://" + at}
	}
	if p.Host != "" {
		words = append(words, "host="+p.Host)
	}
	return append(words, "interval="+p.Interval.String(), "timeout="+p.Timeout.String(),
		"start-period="+p.StartPeriod.String(), "retries="+strconv.Itoa(p.Retries))
}

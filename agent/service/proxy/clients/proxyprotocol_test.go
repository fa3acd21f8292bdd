package clients

import (
	"errors"
	"io"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/iotest"
)

const (
	signature = "\r\n\r\n\x00\r\nQUIT\n"
	ports     = "\x04\xd2\x01\xbb"
	pairOfV4  = "\xc0\x00\x02\x07" + "\xcb\x00\x71\x01" + ports
	prefixV6  = "\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	pairOfV6  = prefixV6 + "\x07" + prefixV6 + "\x01" + ports
)

// callersByHeader are headers of the PROXY protocol, as its specification spells them.
var callersByHeader = map[string]string{
	"PROXY TCP4 192.0.2.7 203.0.113.1 1234 443\r\n":              "192.0.2.7",
	"PROXY UNKNOWN 192.0.2.7 203.0.113.1 1234 443\r\n":           "",
	signature + "\x21\x11\x00\x0c" + pairOfV4:                    "192.0.2.7",
	signature + "\x21\x21\x00\x24" + pairOfV6:                    "2001:db8::7",
	signature + "\x21\x31\x00\xd8" + strings.Repeat("\x00", 216): "", // a Unix socket
	signature + "\x20\x00\x00\x00":                               "", // a health check
}

// afterPreamble also returns the bytes that are left for the server.
func afterPreamble(stream io.Reader) (*preamble, string) {
	p := readPreamble(stream.Read)
	unread, _ := io.ReadAll(stream)
	return p, string(p.rest) + string(unread)
}

func TestHeaderTakesNoByteOfTheRequest(t *testing.T) {
	for header, caller := range callersByHeader {
		want, _ := netip.ParseAddr(caller)
		for _, request := range []string{"", "\x16", header, strings.Repeat("0123456789", 100)} {
			streams := map[string]io.Reader{
				"one packet":  strings.NewReader(header + request),
				"two packets": io.MultiReader(strings.NewReader(header), strings.NewReader(request)),
			}
			if strings.HasPrefix(header, signature) {
				streams["single bytes"] = iotest.OneByteReader(strings.NewReader(header + request))
			}
			for name, stream := range streams {
				if p, rest := afterPreamble(stream); !p.relayed || p.source.Addr() != want || rest != request {
					t.Errorf("%.50q in %s: from %v, then %.50q, %v", header, name, p.source, rest, p.err)
				}
			}
		}
	}
}

// An HTTP proxy may name the caller in X-Forwarded-For, which behind a balancer the visitor writes.
func TestStalledHeaderIsNotTakenForAnHTTPProxy(t *testing.T) {
	for header := range callersByHeader {
		for n := range len(header) {
			p := readPreamble(io.MultiReader(strings.NewReader(header[:n]), iotest.ErrReader(os.ErrDeadlineExceeded)).Read)
			if p.err == nil || p.source.IsValid() {
				t.Errorf("%q: got %+v", header[:n], p)
			}
		}
	}
}

func TestRequestThatBeginsLikeAHeaderIsNotKeptWaiting(t *testing.T) {
	for _, method := range []string{"PUT", "POST", "PROPFIND", "PRI", "\r\nGET"} {
		request := method + " / HTTP/1.0\r\n\r\n"
		p, rest := afterPreamble(io.MultiReader(iotest.OneByteReader(strings.NewReader(request)), iotest.ErrReader(errors.New("it waits for more"))))
		if p.err != nil || p.relayed || rest != request {
			t.Errorf("%q: got %+v, then %q", request, p, rest)
		}
	}
}

func FuzzPreamble(f *testing.F) {
	for header := range callersByHeader {
		f.Add(header + "GET")
		f.Add(header[1:])
		f.Add(header[:len(header)-1])
	}
	f.Add("PROXY TCP6 fe80::1%eth0 ::1 1 2\r\n")
	f.Add(signature + "\x31\x11\x00\x0c" + pairOfV4) // version 3
	f.Add(signature + "\x21\x21\x00\x0c" + pairOfV4) // too short for its family
	f.Fuzz(func(t *testing.T, stream string) {
		p, rest := afterPreamble(strings.NewReader(stream))
		hasHeader := strings.HasPrefix(stream, "PROXY") || strings.HasPrefix(stream, signature)
		switch {
		case hasHeader != (p.relayed || p.err != nil):
			t.Fatalf("it has a header: %t, but is read as %+v", hasHeader, p)
		case !p.relayed && p.source.IsValid():
			t.Fatalf("%v is named without a valid header", p.source)
		case p.source.Addr().Is4In6(), p.source.Addr().Zone() != "":
			t.Fatalf("no allow= could match %v", p.source)
		case !strings.HasSuffix(stream, rest), !hasHeader && rest != stream:
			t.Fatalf("the server gets %q", rest)
		}
	})
}

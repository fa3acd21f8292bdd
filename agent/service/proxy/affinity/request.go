package affinity

import (
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"net/netip"
	"strings"
)

// purpose is what a browser makes a request for.
type purpose uint8

const (
	call  purpose = iota // by a script, or by a client that is no browser
	page                 // the visitor navigates
	code                 // a script or style sheet, which must fit its page
	media                // an image, a font or the like
)

func purposeOf(in *http.Request) purpose {
	switch in.Header.Get("Sec-Fetch-Dest") {
	case "", "empty", "websocket":
		return call
	case "document", "iframe", "frame":
		return page
	case "script", "style", "worker", "sharedworker":
		return code
	}
	return media
}

// isPartOfPage reports whether the request leaves the visitor's version and cookie as they are.
func (p purpose) isPartOfPage() bool { return p == code || p == media }

// positionOf returns a number from 0 to below 1. The browser tells apart the visitors behind one address.
func positionOf(in *http.Request, client netip.Addr) float64 {
	return float64(hash(client.String(), in.UserAgent())>>32) / (1 << 32)
}

// hash must be the same on all machines and in all releases, since cookies depend on it.
func hash(parts ...string) uint64 {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return binary.BigEndian.Uint64(sum[:])
}

// OnlyReads reports whether a request can also be sent to another version.
func OnlyReads(in *http.Request) bool {
	isRead := in.Method == http.MethodGet || in.Method == http.MethodHead
	return isRead && in.ContentLength == 0 && in.Header["Upgrade"] == nil
}

// IsMissing reports whether an answer says that its version lacks a file which a page of another
// version may need. Servers of single-page applications send their start page in place of a 404.
func IsMissing(in *http.Request, res *http.Response) bool {
	purpose := purposeOf(in)
	if !OnlyReads(in) || purpose == page {
		return false
	}
	isHTML := res.StatusCode == http.StatusOK && strings.HasPrefix(res.Header.Get("Content-Type"), "text/html")
	return res.StatusCode == http.StatusNotFound || purpose.isPartOfPage() && isHTML
}

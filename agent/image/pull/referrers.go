package pull

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/signature"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// referrerPagesMax is how many pages of an image's referrers are read.
const referrerPagesMax = 32

// askReferrers reads the pages of the referrers API. With an error, it returns those before it.
func (r *repository) askReferrers(ctx context.Context, d image.Digest) (found []image.Digest, _ error) {
	req, err := r.request(ctx, http.MethodGet, "referrers", d.String())
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", image.TypeIndex)
	for number := 1; number <= referrerPagesMax; number++ {
		var page referrerPage
		err := withRetries(ctx, func() (err error) {
			page, err = r.askPage(req.Clone(ctx))
			return err
		})
		if err != nil && number > 1 { // not wrapped, since a 404 would count as a registry without the API
			return found, fmt.Errorf("page %d of the image's referrers: %s", number, err.Error())
		}
		found = append(found, page.digests...)
		found = found[max(0, len(found)-image.SignaturesMax):]
		if page.next == "" {
			return found, err
		}
		next, err := req.URL.Parse(page.next)
		if err != nil || !sameHost(next, req.URL) {
			return found, fmt.Errorf("the list of the image's referrers continues outside the image registry, at %.200q; correct the image registry's external URL", page.next)
		}
		req.URL.Path, req.URL.RawPath, req.URL.RawQuery = next.Path, next.RawPath, next.RawQuery
	}
	return found, fmt.Errorf("the list of the image's referrers has more than %d pages; remove some referrers", referrerPagesMax)
}

// sameHost ignores the scheme: the next request keeps that of the first.
func sameHost(a, b *url.URL) bool {
	port := map[string]string{"http": ":80", "https": ":443"}[a.Scheme]
	return strings.EqualFold(strings.TrimSuffix(a.Host, port), strings.TrimSuffix(b.Host, port))
}

type referrerPage struct {
	digests []image.Digest // of the referrers that may be signatures
	next    string         // a URL, which may be relative; empty: this page is the last
}

func (r *repository) askPage(req *http.Request) (page referrerPage, _ error) {
	resp, err := r.client.Do(req)
	if err != nil {
		return page, err
	}
	defer resp.Body.Close()
	if err := transport.CheckError(resp, http.StatusOK); err != nil {
		return page, err
	}
	index, err := io.ReadAll(resp.Body) // bounded by the transport
	if err != nil {
		return page, transferError{err}
	}
	if page.digests, err = signature.Referrers(index); err == nil {
		page.next = nextLink(resp.Header)
	}
	return page, err
}

// linkValue matches a link of RFC 8288: its target, and its relations.
var linkValue = lazy.Regexp(`(?i)<([^>]*)>[^<]*?;\s*rel\s*=\s*"?([^";,]*)`)

func nextLink(h http.Header) string {
	for _, link := range linkValue().FindAllStringSubmatch(strings.Join(h.Values("Link"), ","), -1) {
		if slices.Contains(strings.Fields(strings.ToLower(link[2])), "next") {
			return link[1]
		}
	}
	return ""
}

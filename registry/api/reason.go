package api

import (
	"context"
	"net/http"
	"net/url"

	"github.com/clusterd/clusterd/registry"
)

// headerWhy says why a call is made. A header can only hold ASCII, so the value is escaped.
const headerWhy = "Clusterd-Why"

// ReasonMax is how many bytes of a reason are kept.
const ReasonMax = 1000

type whyKey struct{}

// WithReason returns a context whose calls say why they change something.
func WithReason(ctx context.Context, why string) context.Context {
	return context.WithValue(ctx, whyKey{}, why)
}

type sinceKey struct{}

// WithSince returns a context in which an Apply is refused if one of its units has changed
// after this revision of the registry; see Unit.Revision.
func WithSince(ctx context.Context, since registry.Revision) context.Context {
	return context.WithValue(ctx, sinceKey{}, since)
}

func setReason(ctx context.Context, header http.Header) {
	if why, _ := ctx.Value(whyKey{}).(string); why != "" {
		header.Set(headerWhy, url.QueryEscape(why))
	}
}

// ReasonOf is why a call is made, if the caller said so.
func ReasonOf(header http.Header) string {
	why, err := url.QueryUnescape(header.Get(headerWhy))
	if err != nil {
		return ""
	}
	return why[:min(len(why), ReasonMax)]
}

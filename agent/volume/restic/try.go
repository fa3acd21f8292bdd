package restic

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// ErrNoBucket is an [ErrNoRepository], which may be a mistyped name or no fault at all.
var ErrNoBucket = fmt.Errorf("%w: its bucket does not exist", ErrNoRepository)

// Try reads the repository's configuration, which needs the keys and the password. It writes
// nothing. A location that answers and has no repository yet passes.
func (r *Repository) Try(ctx context.Context, wait time.Duration) error {
	silence := fmt.Errorf("the repository did not answer in %v", wait)
	ctx, cancel := context.WithTimeoutCause(ctx, wait, silence)
	reached := make(chan error)
	go func() { reached <- r.reachS3(ctx) }()
	_, err := r.run(ctx, "/", "cat", "config", "--no-lock")
	cancel()
	unreached := <-reached
	switch {
	case err == silence && unreached != nil: // a wrapped one has restic's own reason
		return fmt.Errorf("%w; the last error: %s", err, r.cause(unreached.Error()))
	case !IsAbsent(err):
		return err
	case strings.Contains(err.Error(), "bucket does not exist"):
		return ErrNoBucket
	}
	return nil
}

// reachS3 returns why an S3 server can't be used, whatever the keys. The S3 client of restic 0.14
// retries such errors for a quarter of a minute without a message.
func (r *Repository) reachS3(ctx context.Context) error {
	location, isS3 := strings.CutPrefix(r.values[repositoryVariable], "s3:")
	if !strings.Contains(location, "://") {
		location = "https://" + strings.TrimPrefix(location, "//")
	}
	server, err := url.Parse(location)
	if !isS3 || err != nil {
		return nil // restic explains a malformed location
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, server.Scheme+"://"+server.Host, nil)
	if err != nil {
		return err
	}
	direct := http.Transport{DisableKeepAlives: true} // restic gets no proxy either
	answer, err := direct.RoundTrip(request)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("a request to %s timed out", server.Host)
	} else if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode > http.StatusNotImplemented {
		return fmt.Errorf("%s answers %s", server.Host, answer.Status)
	}
	return nil
}

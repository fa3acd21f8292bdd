package pull

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/clusterd/clusterd/agent/image"
)

// errNoBlob says that an image's registry lacks a part of it.
var errNoBlob = errors.New("is not there")

// errStalled says that a registry fell silent, or nearly.
var errStalled = errors.New("no progress")

// repository is a repository of a registry, with whatever login it needs.
type repository struct {
	client *http.Client
	stall  time.Duration
	base   url.URL      // …/v2/<repository>
	kept   *image.Store // has documents that need not be fetched; may be nil
}

func connect(ctx context.Context, src image.Source, h *hosts, keychain authn.Keychain) (*repository, error) {
	var opts []name.Option
	if h.registries.Trust(src.Host).Insecure == image.Plaintext {
		opts = append(opts, name.Insecure)
	}
	registry, err := name.NewRegistry(src.Host, opts...)
	if err != nil {
		return nil, err
	}
	repo := registry.Repo(src.Repository)
	login, err := authn.Resolve(ctx, keychain, repo)
	if err != nil {
		return nil, fmt.Errorf("read logins: %w", err)
	}
	retrying := transport.NewRetry(transport.NewUserAgent(h, "nsrun"))
	var rt http.RoundTripper
	err = withRetries(ctx, func() (err error) {
		rt, err = transport.NewWithContext(ctx, registry, login, retrying, []string{repo.Scope(transport.PullScope)})
		return err
	})
	if err != nil {
		return nil, err
	}
	return &repository{
		client: &http.Client{Transport: rt}, stall: h.stall,
		// The transport puts in http where that is what the host speaks.
		base: url.URL{Scheme: "https", Host: registry.RegistryStr(), Path: "/v2/" + src.Repository},
	}, nil
}

func (r *repository) request(ctx context.Context, method, kind, what string) (*http.Request, error) {
	u := r.base
	u.Path += "/" + kind + "/" + what
	return http.NewRequestWithContext(ctx, method, u.String(), nil)
}

// digest asks what a tag stands for. Some registries answer only a request for the document
// itself, whatever error they give for other requests. Some don't send the digest.
func (r *repository) digest(ctx context.Context, tag string) (d image.Digest, err error) {
	asked := false
	err = withRetries(ctx, func() error {
		if !asked {
			asked = true
			var answer *transport.Error
			if d, err = r.askDigest(ctx, tag); d != "" || err != nil && (!errors.As(err, &answer) || overloaded(answer.StatusCode)) {
				return err
			}
		}
		got, err := r.askDocument(ctx, tag)
		if err == nil {
			d = image.DigestOf(got.content)
		}
		return err
	})
	return d, err
}

// askDigest asks for the header alone. "" means that it doesn't say.
func (r *repository) askDigest(ctx context.Context, tag string) (image.Digest, error) {
	req, err := r.request(ctx, http.MethodHead, "manifests", tag)
	if err != nil {
		return "", err
	}
	acceptDocuments(req)
	resp, err := r.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if err := transport.CheckError(resp, http.StatusOK); err != nil {
		return "", err
	}
	d, err := image.ParseDigest(resp.Header.Get("Docker-Content-Digest"))
	if err != nil {
		return "", nil
	}
	return d, nil
}

func acceptDocuments(req *http.Request) {
	req.Header.Set("Accept", strings.Join([]string{
		image.TypeIndex, image.TypeManifest, image.TypeDockerIndex, image.TypeDockerManifest,
	}, ", "))
}

// document fetches an index or a manifest by its digest.
func (r *repository) document(ctx context.Context, want image.Digest) ([]byte, *image.Document, error) {
	if r.kept != nil {
		if data, doc, err := r.kept.Document(want); err == nil {
			return data, doc, nil
		}
	}
	got, err := r.documentBytes(ctx, want.String())
	if err != nil {
		return nil, nil, err
	}
	if err := want.Verify(got.content); err != nil {
		return nil, nil, fmt.Errorf("manifest: %w", err)
	}
	doc, err := image.ParseDocument(got.content, got.contentType)
	if err != nil {
		return nil, nil, fmt.Errorf("manifest %s %w", want, err)
	}
	return got.content, doc, nil
}

// platform asks what a manifest is for.
func (r *repository) platform(ctx context.Context, manifest image.Descriptor) (image.Platform, error) {
	_, doc, err := r.document(ctx, manifest.Digest)
	if err != nil || doc.IsIndex() {
		return image.Platform{}, err
	}
	config, err := r.smallBlob(ctx, doc.Config)
	if err != nil {
		return image.Platform{}, fmt.Errorf("configuration: %w", err)
	}
	print, err := image.ParseConfig(config)
	if err != nil {
		return image.Platform{}, fmt.Errorf("configuration %s: %w", doc.Config.Digest, err)
	}
	return print.Platform, nil
}

// rawDocument is a document as a registry sent it.
type rawDocument struct {
	content     []byte
	contentType string
}

// documentBytes fetches the document called what, a tag or a digest.
func (r *repository) documentBytes(ctx context.Context, what string) (got rawDocument, err error) {
	err = withRetries(ctx, func() error {
		got, err = r.askDocument(ctx, what)
		return err
	})
	return got, err
}

func (r *repository) askDocument(ctx context.Context, what string) (got rawDocument, err error) {
	req, err := r.request(ctx, http.MethodGet, "manifests", what)
	if err != nil {
		return got, err
	}
	acceptDocuments(req)
	ctx, cancel := context.WithTimeoutCause(ctx, r.stall, fmt.Errorf("%w: manifest %s: not there within %s", errStalled, what, r.stall))
	defer cancel()
	resp, err := r.client.Do(req.WithContext(ctx))
	if err != nil {
		return got, err
	}
	defer resp.Body.Close()
	if err := transport.CheckError(resp, http.StatusOK); err != nil {
		return got, err
	}
	data, err := io.ReadAll(io.LimitReader(resp.Body, image.DocumentBytesMax+1))
	switch {
	case err != nil && ctx.Err() != nil:
		return got, context.Cause(ctx)
	case err != nil:
		return got, transferError{fmt.Errorf("manifest %s: %w", what, err)}
	case len(data) > image.DocumentBytesMax:
		return got, fmt.Errorf("manifest %s has more than %d bytes", what, image.DocumentBytesMax)
	}
	return rawDocument{data, resp.Header.Get("Content-Type")}, nil
}

// smallBlob fetches a blob into memory and checks it.
func (r *repository) smallBlob(ctx context.Context, desc image.Descriptor) (data []byte, err error) {
	err = withRetries(ctx, func() error {
		data, err = r.askSmallBlob(ctx, desc)
		return err
	})
	return data, err
}

func (r *repository) askSmallBlob(ctx context.Context, desc image.Descriptor) ([]byte, error) {
	body, err := r.blob(ctx, desc.Digest)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, desc.Size+1))
	if err != nil {
		return nil, transferError{fmt.Errorf("%s: %w", desc.Digest, err)}
	}
	if int64(len(data)) != desc.Size {
		return nil, fmt.Errorf("%w: %s doesn't have the %d bytes it should have", image.ErrMismatch, desc.Digest, desc.Size)
	}
	return data, desc.Digest.Verify(data)
}

// errWrongRange says that a registry sent another part of a blob than it was asked for.
var errWrongRange = errors.New("sent a different range than requested")

// blob begins to fetch a blob. The caller reads no more of it than it should have.
func (r *repository) blob(ctx context.Context, d image.Digest) (io.ReadCloser, error) {
	return r.blobFrom(ctx, image.Descriptor{Digest: d}, 0)
}

// blobFrom is blob from the offset at on, skipping what comes before when the
// registry sends whole blobs only.
func (r *repository) blobFrom(ctx context.Context, desc image.Descriptor, at int64) (io.ReadCloser, error) {
	req, err := r.request(context.WithValue(ctx, blobRequest{}, true), http.MethodGet, "blobs", desc.Digest.String())
	if err != nil {
		return nil, err
	}
	if at > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", at, desc.Size-1))
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, err
	}
	skip, err := r.checkPart(resp, desc.Digest, at)
	if err == nil {
		_, err = io.CopyN(io.Discard, resp.Body, skip)
	}
	if err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp.Body, nil
}

// checkPart looks at the answer to a request for the part of a blob that begins
// at at, and returns how much of it comes before that.
func (r *repository) checkPart(resp *http.Response, d image.Digest, at int64) (skip int64, err error) {
	switch resp.StatusCode {
	case http.StatusNotFound:
		return 0, fmt.Errorf("blob %s %w", d, errNoBlob)
	case http.StatusPartialContent:
		if at == 0 || !strings.HasPrefix(resp.Header.Get("Content-Range"), fmt.Sprintf("bytes %d-", at)) {
			return 0, fmt.Errorf("%s %w", r.base.Host, errWrongRange)
		}
		return 0, nil
	}
	return at, transport.CheckError(resp, http.StatusOK)
}

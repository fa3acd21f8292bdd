package pull

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/clusterd/clusterd/agent/image"
)

// CheckLogin asks the registry at host whether it accepts user with that password.
func CheckLogin(ctx context.Context, host, user, password string, registries *image.Registries) error {
	h := newHosts(registries, stallTimeout)
	defer h.close()
	// Any repository will do: without a scope some registries give out tokens to anybody.
	src := image.Source{Host: host, Repository: "library/busybox"}
	err := func() error {
		r, err := connect(ctx, src, h, singleKeychain{&authn.Basic{Username: user, Password: password}})
		if err != nil {
			return err
		}
		base := r.base
		base.Path = "/v2/"
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, base.String(), nil)
		if err != nil {
			return err
		}
		return withRetries(ctx, func() error {
			resp, err := r.client.Do(req)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			return transport.CheckError(resp, http.StatusOK)
		})
	}()
	if refused(err) {
		return printable{fmt.Errorf("%s: %w: it refused the password of %s%s",
			host, ErrUnauthorized, user, reasonIn(err, user, password))}
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s: %w", host, whyEnded(ctx, err))
	}
	if err != nil {
		return explain(err, image.Reference{Registry: host}, src, registries)
	}
	return nil
}

// reasonIn returns a registry's own words for a refusal, after a colon, and without the password.
func reasonIn(refusal error, user, password string) string {
	answer, _ := errors.AsType[*transport.Error](refusal)
	withoutURL := *answer
	withoutURL.Request = nil
	encoded := base64.StdEncoding.EncodeToString([]byte(user + ":" + password))
	reason := strings.NewReplacer(encoded, "***", cmp.Or(password, encoded), "***").Replace(withoutURL.Error())
	reason = strings.TrimPrefix(reason, "unexpected status code ")
	return fmt.Sprintf(": %.300s", strings.Join(strings.Fields(reason), " "))
}

// CheckClusterLogin is [CheckLogin] for the cluster's login, USER:PASSWORD. It sends that only where
// a pull would.
func CheckClusterLogin(ctx context.Context, host, login string, registries *image.Registries) error {
	ref := image.Reference{Registry: host}
	if !slices.ContainsFunc(registries.Sources(ref), func(s image.Source) bool { return isRegistryItself(s, ref) }) {
		return fmt.Errorf("%s gives %s another location, which does not get the cluster's login; use nsrun login there",
			registries.File(), host)
	}
	user, password, _ := strings.Cut(login, ":")
	return CheckLogin(ctx, host, user, password, registries)
}

// singleKeychain is a keychain with one key.
type singleKeychain struct{ login authn.Authenticator }

func (o singleKeychain) Resolve(authn.Resource) (authn.Authenticator, error) { return o.login, nil }

package pull

import (
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
)

// Login is the cluster's login for an image registry. The machine's own logins come first.
type Login struct {
	Registry string
	Secret   string // USER:PASSWORD; empty: there is none
}

// Resolve gives the login to no other host, such as a mirror.
func (l Login) Resolve(target authn.Resource) (authn.Authenticator, error) {
	user, password, isLogin := strings.Cut(l.Secret, ":")
	if !isLogin || loginScope(target.RegistryStr()) != l.Registry {
		return authn.Anonymous, nil
	}
	return &authn.Basic{Username: user, Password: password}, nil
}

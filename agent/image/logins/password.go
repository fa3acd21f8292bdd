package logins

import (
	"errors"

	"github.com/google/go-containerregistry/pkg/name"
)

// Password returns the login that the [Keychain] has for a whole registry.
func Password(host string) (user, password string, err error) {
	registry, err := name.NewRegistry(host)
	if err != nil {
		return "", "", err
	}
	found, err := Keychain{}.Resolve(registry)
	if err != nil {
		return "", "", err
	}
	login, err := found.Authorization()
	switch {
	case err != nil:
		return "", "", err
	case login.Username != "" && login.Password != "":
		return login.Username, login.Password, nil
	case login.IdentityToken+login.RegistryToken != "":
		return "", "", errors.New("it is a session's token, without a password")
	}
	return "", "", errors.New("this computer has none")
}

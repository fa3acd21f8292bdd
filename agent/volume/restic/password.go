package restic

import (
	"errors"
	"strings"
)

// IsWrongPassword says that the location has a repository, which the secret does not open.
func IsWrongPassword(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && strings.Contains(f.text, "wrong password")
}

package imagecmd

import "strings"

// seesNoIdentity recognises the refusal of a signer with an identity pattern. Older release: it
// ignores the pattern, and says in words only that the identity is missing.
func seesNoIdentity(err error) bool {
	return err != nil && strings.Contains(err.Error(), "give either a public key")
}

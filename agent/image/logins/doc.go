// Package logins saves and deletes logins for image registries where docker keeps them: in
// its config.json, or with the credential helper that this file names. [Keychain] reads them, and podman's.
package logins

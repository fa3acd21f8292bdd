// Package accesscmd has the commands that grant and revoke access to a cluster: token and
// operator.
package accesscmd

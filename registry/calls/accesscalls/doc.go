// Package accesscalls declares the API calls about people's access: revocation, sudo rules, sessions of
// the web page, and the rotation of the cluster's keys.
//
// Each subject has a file. The handlers are below registry/server.
package accesscalls

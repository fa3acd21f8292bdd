// Package appcalls declares the API calls about whole applications: grants for deployers, purges and
// lifetimes.
//
// Each subject has a file. The handlers are below registry/server.
package appcalls

// Package machinecalls declares the API calls about machines: tokens for workers, ssh logins, the second
// of two machines, and the losses that the cluster survives.
//
// Each subject has a file. The handlers are below registry/server.
package machinecalls

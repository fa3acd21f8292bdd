// Package confirm is the call by which an ingress machine asks a primary to make all writes until
// now durable on the standbys.
//
// The caller notes the dataset's stretch before it forwards a request, and passes it to [Ask] once
// the program answers. Package replicator serves the call. When to ask is left to the proxy.
package confirm

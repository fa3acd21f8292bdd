// Package calls declares the API calls that machines make to each other. Unlike package
// registry/api it is not public, so its names may change.
//
// The folders whose names end in "calls" declare the calls that clusterctl makes too, by subject.
// Package rpc has the type of all these calls. Packages fleetv1 and openapi describe the API for other
// clients, and delivery is the protocol of clusterd-notify.
package calls

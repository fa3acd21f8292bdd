// Package composed reads the section [X-Compose], which marks a service of a compose file.
//
// The section says how the service is waited for; see [Service]. The names of such a service on an
// overlay network also behave as under docker.
package composed

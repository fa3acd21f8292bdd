// Package composed reads the section [X-Compose], which marks a service of a compose file.
//
// The section says how the service is waited for; see [Service]. The names of such a service on an
// overlay network also behave as under docker. The section is not part of [X-Cluster], because every
// service has it, and earlier releases refuse unknown keys there.
package composed

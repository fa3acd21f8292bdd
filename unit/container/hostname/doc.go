// Package hostname derives the default host names of the cluster's containers.
//
// Programs such as RabbitMQ store their data under their host name, so it must not change in a
// restart, an update or a move. It looks like docker's, and depends on the unit's name alone.
package hostname

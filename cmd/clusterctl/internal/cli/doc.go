// Package cli has what all of clusterctl's commands share: the [Program] with its connection to a
// cluster, exit codes, arguments that name units and machines, questions to the user, and
// interrupts.
package cli
